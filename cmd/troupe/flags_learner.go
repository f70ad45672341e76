package main

import (
	"flag"

	"troupe/proto"
)

func learnerFlags(fs *flag.FlagSet, o *options) {
	c := &o.node.Learner
	fs.BoolVar(&c.ByDefault, "learner-by-default", c.ByDefault,
		"Add every new member as a learner, even without --learner. Set it on all voters.")
	fs.StringVar((*string)(&c.Role), "learner-role", string(proto.LearnerManual),
		"This member's role while it is a learner: manual (promoted on request), auto (promoted once it keeps up),\n"+
			"standby (replaces a dead voter) or read-only (never promoted; serves reads and watches).")
	fs.DurationVar(&c.PromoteAfter, "learner-promote-after", c.PromoteAfter,
		"How long this auto learner must keep up with the leader before it is promoted; 0 means 5s.")
	fs.DurationVar(&c.ReplaceAfter, "learner-replace-after", c.ReplaceAfter,
		"How long a voter must be dead before this standby learner replaces it; 0 means 5m.")
}
