package main

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"troupe/proto"
)

// choosePriority sets this member's leader priority from --leader-priorities. It also validates the other members'
// entries, so that all members agree on whether the flag is valid.
func (o *options) choosePriority() error {
	if o.priorities == "" {
		return nil
	}
	if o.set["leader-priority"] {
		return errors.New("use only one of --leader-priority and --leader-priorities")
	}
	seen := map[string]bool{}
	for entry := range strings.FieldsFuncSeq(o.priorities, func(r rune) bool { return r == ',' }) {
		name, number, _ := strings.Cut(entry, "=")
		name = strings.TrimSpace(name)
		priority, err := strconv.Atoi(strings.TrimSpace(number))
		if err != nil || name == "" || seen[name] || priority < 0 || priority > proto.LeaderPriorityMax {
			return fmt.Errorf("--leader-priorities: %q must be NAME=PRIORITY, from 0 to %d and once for each name, "+
				"with commas between the entries", entry, proto.LeaderPriorityMax)
		}
		seen[name] = true
		if name == o.node.Name {
			o.node.LeaderPriority = priority
		} else if list := o.node.InitialCluster; list != "" && !strings.Contains(","+list, ","+name+"=") {
			// This is only a warning, because a member that was added later is not in the initial members' --initial-cluster.
			o.warn("--leader-priorities: %q is not in --initial-cluster; only a member of that name gets its priority", name)
		}
	}
	return nil
}
