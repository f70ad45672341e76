package quickstart

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// guideBlocks returns the shell code of a page in docs, except that of the named sections.
func guideBlocks(t *testing.T, page string, except ...string) (blocks []string) {
	text, err := os.ReadFile("../../../docs/" + page)
	must(t, err)
	for section := range strings.SplitSeq(string(text), "\n## ") {
		if title, _, _ := strings.Cut(section, "\n"); slices.Contains(except, title) {
			continue
		}
		for _, match := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(section, -1) {
			blocks = append(blocks, match[1])
		}
	}
	return blocks
}
