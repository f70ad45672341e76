package kv

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"troupe/cmd/troupectl/internal/changes"
	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/times"
)

// change is one line of history's output. Its JSON has the same field names as `troupectl backup log`. Each field after
// Value is set only with a certain flag.
type change struct {
	Revision  int64  `json:"revision"`
	Operation string `json:"operation"`
	Key       []byte `json:"key"`
	Value     []byte `json:"value,omitempty"`

	times.Span
	// TimeUnknown marks a change whose time is unknown. With --since, such a change is listed although it may be older.
	TimeUnknown bool `json:"time_unknown,omitempty"`

	Kind    changes.Kind `json:"kind,omitempty"`
	Changes int64        `json:"changes,omitempty"`
	Revert  string       `json:"revert,omitempty"`
}

// when returns the text for the time column. If c.TimeUnknown is set, it shows not even an upper bound for the change's
// time. With --since, a text such as "before 14:01:20" would suggest that the change lies within the requested period.
func (c change) when(now time.Time) string {
	if c.TimeUnknown {
		return times.Span{}.Text(now)
	}
	return c.Text(now)
}

// printChange prints one change, with its time and its revert command if the flags ask for them. text goes into the
// last column, and below is printed on the lines underneath.
func (h *history) printChange(c change, text, below string) error {
	if h.showTimes {
		c.Span = h.times.Of(c.Revision)
		if !c.Exact() {
			h.remark(h.times.Advice)
		}
	}
	if c.TimeUnknown = !h.since.IsZero() && h.times.Of(c.Revision).Unknown(); c.TimeUnknown && h.showTimes {
		h.remark("A change whose time is unknown may be older than --since.")
	}
	if h.showRevert && c.Revision <= h.compacted {
		h.remark(fmt.Sprintf("To undo a change up to revision %d, revert needs a continuous backup.", h.compacted))
	} else if h.showRevert {
		c.Revert = changes.RevertCommand(h.env, string(c.Key), c.Revision)
		h.remark(changes.RevertCaution(string(c.Key)))
	}
	operation := c.Operation
	if h.summary {
		operation = string(c.Kind)
	}
	err := cli.Print(h.env, c, func(w io.Writer) {
		now := time.Now()
		if !h.printed {
			h.printColumns(w, "REVISION", now.Format("TIME (MST)"), "OPERATION", "CHANGES", "KEY")
		}
		h.printColumns(w, strconv.FormatInt(c.Revision, 10), c.when(now), operation, strconv.FormatInt(c.Changes, 10), text)
		fmt.Fprint(w, below)
		if c.Revert != "" {
			fmt.Fprintln(w, "    To undo:", c.Revert)
		}
		if c.Revert != "" && c.Changes > 1 {
			fmt.Fprintf(w, "    That undoes only the last of the %d changes.\n", c.Changes)
		}
	})
	h.printed = true
	return err
}

func (h *history) printColumns(w io.Writer, revision, when, operation, count, text string) {
	fmt.Fprintf(w, "%-12s ", revision)
	if h.showTimes {
		fmt.Fprintf(w, "%-21s ", when)
	}
	fmt.Fprintf(w, "%-9s ", operation)
	if h.summary {
		fmt.Fprintf(w, "%-8s ", count)
	}
	fmt.Fprintln(w, text)
}

// remark saves a sentence to be printed at the end of the output, where a long list cannot scroll it out of view.
func (h *history) remark(sentence string) {
	if sentence != "" && !slices.Contains(h.remarks, sentence) {
		h.remarks = append(h.remarks, sentence)
	}
}
