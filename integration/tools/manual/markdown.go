package manual

import (
	"regexp"
	"strings"
)

var (
	codeBlock   = regexp.MustCompile("(?ms)^```(\\w*)\n(.*?)^```")
	headingLine = regexp.MustCompile(`(?m)^(#+) (.*)$`)
	punctuation = regexp.MustCompile(`[^\w -]`)
)

// Prose returns a page with its code blocks blanked out. Offsets stay the same.
func Prose(page string) string {
	return codeBlock.ReplaceAllStringFunc(page, func(code string) string { return strings.Repeat(" ", len(code)) })
}

// Anchors returns the names by which links reach a page's headings, as GitHub derives them.
func Anchors(page string) (anchors []string) {
	for _, heading := range headingLine.FindAllStringSubmatch(Prose(page), -1) {
		words := punctuation.ReplaceAllString(strings.ToLower(heading[2]), "")
		anchors = append(anchors, strings.ReplaceAll(words, " ", "-"))
	}
	return anchors
}

// Section returns the text under the first heading with that title, including its subsections, or "" if there is none.
func Section(page, title string) string {
	start, level := len(page), 0
	for _, at := range headingLine.FindAllStringSubmatchIndex(Prose(page), -1) {
		depth := at[3] - at[2]
		switch {
		case level == 0 && page[at[4]:at[5]] == title:
			start = at[1]
			level = depth
		case depth <= level:
			return page[start:at[0]]
		}
	}
	return page[start:]
}

// Commands returns the shell blocks of a section.
func Commands(page, title string) (blocks []string) {
	for _, block := range codeBlock.FindAllStringSubmatch(Section(page, title), -1) {
		if block[1] == "sh" {
			blocks = append(blocks, block[2])
		}
	}
	return blocks
}

// Missing returns the phrases that a page lacks. Line breaks do not matter.
func Missing(page string, phrases ...string) (missing []string) {
	text := strings.Join(strings.Fields(page), " ")
	for _, phrase := range phrases {
		if !strings.Contains(text, phrase) {
			missing = append(missing, phrase)
		}
	}
	return missing
}
