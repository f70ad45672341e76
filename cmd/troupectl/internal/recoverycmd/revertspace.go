package recoverycmd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"troupe/cmd/internal/shellword"
	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/quotas"
	"troupe/proto/bytesize"
)

// This file checks that a revert fits the cluster's quotas. A revert stores each old value a second time, and so can
// fill a quota. The usual remedy for a full quota is to compact the history, but the history may hold the only copy of
// the keys that are not reverted yet. So a revert checks the quotas before it writes, and prints its own remedy.

// checkSpace refuses a plan that does not fit a known quota.
func (r *reverter) checkSpace(ctx context.Context, plan *revertPlan) error {
	if r.ignoreQuota || len(plan.batches) == 0 {
		return nil
	}
	tightest := map[string]quotas.Quota{}
	for _, q := range quotas.Read(ctx, r.env, r.client) {
		if other, seen := tightest[q.Prefix]; !seen || q.Limit-q.Used < other.Limit-other.Used {
			tightest[q.Prefix] = q
		}
	}
	var problems, settings []string
	for _, prefix := range slices.Sorted(maps.Keys(tightest)) {
		q := tightest[prefix]
		need := plan.cost(q)
		if need == 0 || q.Used+need < q.Limit {
			continue
		}
		enough := (q.Used + need) * 3 / 2
		name := "the database"
		setting := fmt.Sprint("--quota-backend-bytes=", enough)
		if prefix != "" {
			name = fmt.Sprintf("the prefix %q", prefix)
			setting = fmt.Sprintf("%s=%d in --quota-prefix-bytes", shellword.Quote(prefix), enough)
		}
		problems = append(problems, fmt.Sprintf("the plan needs about %s, but %s uses %s of its quota of %s",
			bytesize.Format(need), name, bytesize.Format(q.Used), bytesize.Format(q.Limit)))
		settings = append(settings, setting)
	}
	if len(problems) == 0 {
		return nil
	}
	return r.adviseOnSpace(plan, errors.New(strings.Join(problems, "; ")),
		cli.Step{Text: "Discard only the history that this revert does not need, and try the last step.",
			Command: r.env.CommandLine(fmt.Sprint("compact --physical ", r.oldestNeeded(plan)))},
		cli.Step{Text: "If that frees too little, restart the members one at a time with " +
			strings.Join(settings, " and ") + ". A prefix's quota in a configuration file needs only a reload."})
}

// cost estimates how many bytes of the quota q the plan uses. It returns 0 if the plan only deletes keys under that
// quota, because no quota rejects deletions.
func (p *revertPlan) cost(q quotas.Quota) int64 {
	var puts, deletions int64
	for _, k := range pending(p.keys) {
		if k.existed {
			puts += q.Cost(k.key, len(k.oldValue))
		} else {
			deletions += q.Cost(k.key, 0)
		}
	}
	if puts == 0 {
		return 0
	}
	return puts + deletions
}

// oldestNeeded returns the oldest revision that the command from continueCommand would read from the cluster's history.
func (r *reverter) oldestNeeded(plan *revertPlan) int64 {
	oldest := max(1, r.keep.first(plan.from)-1)
	if plan.to.chain == "" {
		return min(oldest, plan.to.revision)
	}
	return oldest
}

// adviseOnFailure adds a remedy to err if a quota has been exceeded in spite of checkSpace. It returns other errors
// unchanged.
func (r *reverter) adviseOnFailure(plan *revertPlan, err error) error {
	const restart = "Restart the members one at a time with a larger "
	switch {
	case strings.Contains(err.Error(), "prefix quota exceeded"):
		return r.adviseOnSpace(plan, err,
			cli.Step{Text: restart + "--quota-prefix-bytes. In a configuration file, that needs only a reload."})
	case strings.Contains(err.Error(), "database space exceeded"):
		return r.adviseOnSpace(plan, err,
			cli.Step{Text: restart + "--quota-backend-bytes or, if a disk is full, add space."},
			cli.Step{Text: "Clear the alarm.", Command: r.env.CommandLine("alarm disarm")})
	}
	return err
}

func (r *reverter) adviseOnSpace(plan *revertPlan, cause error, makeSpace ...cli.Step) error {
	steps := []cli.Step{{Text: "Save the history, in case an automatic compaction comes first.",
		Command: r.env.CommandLine(fmt.Sprintf("snapshot save before-revert-%d.db", plan.from))}}
	steps = append(steps, makeSpace...)
	steps = append(steps, cli.Step{Text: "Revert.", Command: r.continueCommand(plan)})
	var remedy strings.Builder
	fmt.Fprintf(&remedy, "  Do not compact beyond revision %d, whatever other messages advise: this revert needs it.\n",
		r.oldestNeeded(plan))
	cli.PrintSteps(&remedy, "  ", steps)
	return cli.AdvisedError{Cause: cause, Remedy: remedy.String()}
}
