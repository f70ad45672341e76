package hangup

import (
	"testing"
	"time"
)

func TestTerminal_HangsUpOnlyIfTheSignalAndTheLossCoincide(t *testing.T) {
	now := time.Unix(1e9, 0)
	for name, c := range map[string]struct {
		terminal
		want bool
	}{
		"nothing has happened":             {terminal{}, false},
		"kill -HUP":                        {terminal{signalled: now}, false},
		"the shell exits":                  {terminal{lost: now}, false},
		"the terminal closes":              {terminal{signalled: now, lost: now}, true},
		"the shell signals and then exits": {terminal{signalled: now, lost: now.Add(terminalPoll)}, true},
		"a reload, and later a logout":     {terminal{signalled: now, lost: now.Add(time.Minute)}, false},
		"a logout, and later a reload":     {terminal{signalled: now.Add(time.Minute), lost: now}, false},
	} {
		if got := c.hungUp(); got != c.want {
			t.Errorf("%s: hung up is %v", name, got)
		}
	}
}
