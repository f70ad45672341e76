package manual

import (
	"path"
	"regexp"
	"strings"
	"testing"
)

// An operator searches the page of symptoms for the words of a log or an error. Those stand there in bold code.
func TestSymptoms_AreWordsThatTheProgramsPrint(t *testing.T) {
	texts := sources(t)
	comment, joint := regexp.MustCompile(`(?m)^\s*//.*$`), regexp.MustCompile("[\"`]\\s*\\+\\s*[\"`]")
	var code strings.Builder
	for name, text := range texts {
		if path.Ext(name) == ".go" && !strings.HasSuffix(name, "_test.go") && !strings.HasPrefix(name, "integration/") {
			code.WriteString(joint.ReplaceAllString(comment.ReplaceAllString(text, ""), ""))
		}
	}
	symptoms := regexp.MustCompile("\\*\\*`([^`]+)`\\*\\*").FindAllStringSubmatch(texts["docs/recovery.md"], -1)
	if len(symptoms) == 0 {
		t.Fatal("the page has no symptoms in bold code any more; update the pattern")
	}
	for _, symptom := range symptoms {
		if !strings.Contains(code.String(), symptom[1]) {
			t.Errorf("no program says %q", symptom[1])
		}
	}
}
