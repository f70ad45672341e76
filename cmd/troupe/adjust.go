package main

import (
	"slices"

	"troupe/cmd/node"
)

// adjust replaces flag values that etcd accepts, but that would make this member useless or keep a CPU core busy. It
// warns of each replacement.
func (o *options) adjust() {
	c, standard := &o.node, node.Default()
	for _, warning := range c.AdjustDurations() {
		o.warn("%s", warning)
	}
	replace(o, "max-txn-ops", &c.MaxTxnOps, c.MaxTxnOps == 0, standard.MaxTxnOps)
	replace(o, "backend-batch-limit", &c.BatchLimit, c.BatchLimit < 0, standard.BatchLimit)
	replace(o, "compaction-batch-limit", &c.CompactionBatchLimit, c.CompactionBatchLimit < 0,
		standard.CompactionBatchLimit)
	replace(o, "backend-bbolt-freelist-type", &c.FreelistType, !slices.Contains([]string{"map", "array"}, c.FreelistType),
		standard.FreelistType)
	unused := c.AutoCompactionRetention == "" || c.AutoCompactionRetention == "0" // etcd 3.5 then allows an empty mode
	replace(o, "auto-compaction-mode", &c.AutoCompactionMode, unused && c.AutoCompactionMode == "", "periodic")
	replace(o, "metrics", &o.metrics, !slices.Contains([]string{"", "basic", "extensive"}, o.metrics), "basic")
}

// replace sets *value to instead, with a warning, if unfit is true.
func replace[T int | string](o *options, flagName string, value *T, unfit bool, instead T) {
	if unfit {
		o.warn("--%s=%v makes no sense: using %v", flagName, *value, instead)
		*value = instead
	}
}
