package manual

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
)

var repository = os.DirFS("../../..")

// readSources reads the text files of the repository by their paths.
var readSources = sync.OnceValues(func() (map[string]string, error) {
	kinds := []string{".go", ".md", ".proto", ".yaml", ".yml", ".tpl", ".txt", ".json", ".html", ".js", ".service", ""}
	texts := map[string]string{}
	return texts, fs.WalkDir(repository, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		hidden := strings.HasPrefix(entry.Name(), ".") && name != "." && name != ".ci"
		if entry.IsDir() && (hidden || slices.Contains([]string{"bin", "deps", "dist", "node_modules"}, entry.Name())) {
			return fs.SkipDir
		}
		if !entry.Type().IsRegular() || !slices.Contains(kinds, path.Ext(name)) {
			return nil
		}
		text, err := fs.ReadFile(repository, name)
		if !slices.Contains(text, 0) { // a program has no extension either
			texts[name] = string(text)
		}
		return err
	})
})

func sources(t *testing.T) map[string]string {
	t.Helper()
	texts, err := readSources()
	if err != nil || texts["docs/README.md"] == "" {
		t.Fatalf("cannot read the repository: %v", err)
	}
	return texts
}

func exists(name string) bool {
	_, err := fs.Stat(repository, name)
	return err == nil
}

func TestLinks_LeadToAFileAndAHeading(t *testing.T) {
	texts, link := sources(t), regexp.MustCompile(`(?m)(?:\]\(|^\[[^]]+\]: )([^)\s]+)`)
	for name, text := range texts {
		if path.Ext(name) != ".md" {
			continue
		}
		for _, match := range link.FindAllStringSubmatch(Prose(text), -1) {
			file, anchor, _ := strings.Cut(match[1], "#")
			target := name
			if file != "" {
				target = path.Join(path.Dir(name), file)
			}
			switch {
			case strings.Contains(file, "://"):
			case !exists(target):
				t.Errorf("%s links to %s, which does not exist", name, match[1])
			case anchor != "" && !slices.Contains(Anchors(texts[target]), anchor):
				t.Errorf("%s links to %s, but that page has no such heading", name, match[1])
			}
		}
	}
}

func TestIndexes_ListEveryPage(t *testing.T) {
	texts := sources(t)
	for name := range texts {
		if dir, page := path.Split(name); dir == "docs/" && page != "README.md" {
			if !strings.Contains(texts["docs/README.md"], "("+page+")") || !strings.Contains(texts["README.md"], name) {
				t.Errorf("README.md and docs/README.md must both link to %s", name)
			}
		}
	}
}

// Messages, doctor, the chart, the unit and comments name a file under docs, sometimes after the title of a section.
func TestPointers_NameAPageAndASection(t *testing.T) {
	texts := sources(t)
	pointer := regexp.MustCompile(`(?:(?:\\?"([\w ]+)\\?"|see ([A-Z][\w ]*)) in )?\b(docs/[\w/-]+\.(?:md|yaml|json))`)
	for name, text := range texts {
		if !strings.Contains(text, "docs/") {
			continue
		}
		for _, match := range pointer.FindAllStringSubmatch(text, -1) {
			title, page := match[1]+match[2], match[3]
			if !exists(page) || title != "" && Section(texts[page], title) == "" {
				t.Errorf("%s points to %s, which does not exist", name, match[0])
			}
		}
	}
}

func TestComments_CiteOnlyFilesOfTheRepository(t *testing.T) {
	texts, known := sources(t), map[string]bool{}
	for name := range texts {
		known[path.Base(name)] = true
	}
	citation := regexp.MustCompile(`[\w-]+\.md\b`)
	for name, text := range texts {
		if path.Ext(name) != ".go" || !strings.Contains(text, ".md") {
			continue
		}
		for line := range strings.Lines(text) {
			_, comment, _ := strings.Cut(line, "// ")
			for _, file := range citation.FindAllString(comment, -1) {
				if !known[file] {
					t.Errorf("%s cites %s, which the repository lacks; state the fact instead", name, file)
				}
			}
		}
	}
}

// The tests that type the manual's commands need processes or whole machines, and CI does not run all of them.
func TestFollowedSections_HaveCommands(t *testing.T) {
	texts, quoted := sources(t), regexp.MustCompile(`"([^"]+)"`)
	const platforms, quickstart = "integration/campaign/platforms", "integration/tools/quickstart"
	for _, calls := range []struct{ dir, page, pattern string }{
		{quickstart, "", `guideBlocks\(t, ("[^)]+)\)`},
		{platforms, "", `manual\(t, ("[^)]+")\)`},
		{platforms, "kubernetes.md", `s\.(?:follow\(|upgrade\(load, )("[^"]+")`},
		{platforms, "kubeadm.md", `m\.blocks\(("[^"]+")`},
	} {
		var code strings.Builder
		for name, text := range texts {
			if path.Dir(name) == calls.dir {
				code.WriteString(text)
			}
		}
		matches := regexp.MustCompile(calls.pattern).FindAllStringSubmatch(code.String(), -1)
		if len(matches) == 0 {
			t.Errorf("nothing in %s matches %s any more; update the pattern", calls.dir, calls.pattern)
		}
		for _, call := range matches {
			page := calls.page
			for _, argument := range quoted.FindAllStringSubmatch(call[1], -1) {
				if page == "" {
					page = argument[1]
				} else if len(Commands(texts["docs/"+page], argument[1])) == 0 {
					t.Errorf("%s follows %q in %s, which has no commands", calls.dir, argument[1], page)
				}
			}
		}
	}
}
