package main

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"troupe/proto"
)

// choosePriority takes this member's priority from --leader-priorities. Every entry is checked, so that all members
// agree on whether the flag is valid.
func (o *options) choosePriority() error {
	if o.priorities == "" {
		return nil
	}
	if o.set["leader-priority"] {
		return errors.New("use only one of --leader-priority and --leader-priorities")
	}
	seen := map[string]bool{}
	for entry := range strings.SplitSeq(o.priorities, ",") {
		name, number, _ := strings.Cut(strings.TrimSpace(entry), "=")
		priority, err := strconv.Atoi(number)
		if err != nil || name == "" || seen[name] || priority < 0 || priority > proto.LeaderPriorityMax {
			return fmt.Errorf("--leader-priorities: %q must be NAME=PRIORITY, from 0 to %d and once for each name", entry,
				proto.LeaderPriorityMax)
		}
		if seen[name] = true; name == o.node.Name {
			o.node.LeaderPriority = priority
		}
	}
	return nil
}
