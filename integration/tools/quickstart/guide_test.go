//go:build slow

package quickstart

import (
	"os"
	"testing"

	"troupe/integration/tools/manual"
)

// restrictPath leaves only troupe's two programs and the named system tools on the shell's PATH.
func (sh *shell) restrictPath(t *testing.T, tools string) {
	sh.enter(t, `mkdir only
for program in troupe troupectl `+tools+`; do ln -s "$(unset -f $program; command -v $program)" only/; done
PATH=$PWD/only`)
}

// guideBlocks returns the shell code of the named sections of a page in docs.
func guideBlocks(t *testing.T, page string, headings ...string) (blocks []string) {
	text, err := os.ReadFile("../../../docs/" + page)
	must(t, err)
	for _, heading := range headings {
		commands := manual.Commands(string(text), heading)
		if len(commands) == 0 {
			t.Fatalf("%s has no commands under %q", page, heading)
		}
		blocks = append(blocks, commands...)
	}
	return blocks
}
