package recoverycmd

import (
	"context"
	"fmt"
	"io"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"troupe/cmd/troupectl/internal/values"
)

// addDiffs fills plan.diffs with the change of value for each key that the plan writes. It reads the present values
// from the cluster again, because the plan holds only their hashes.
func (r *reverter) addDiffs(ctx context.Context, plan *revertPlan) error {
	written := pending(plan.keys)
	present := map[string][]byte{}
	for _, k := range written {
		present[k.key] = nil
	}
	err := r.readHistory(ctx, plan.from, func(kv *mvccpb.KeyValue) {
		if _, wanted := present[string(kv.Key)]; wanted {
			present[string(kv.Key)] = kv.Value
		}
	})
	if err != nil {
		return err
	}
	plan.diffs = map[string]string{}
	for _, k := range written {
		plan.diffs[k.key] = r.display.Diff(ctx, r.env, []byte(k.key), present[k.key], []byte(k.oldValue))
		if k.sameValue {
			plan.diffs[k.key] = "    (only the lease changes)\n"
		}
		if warning := values.JSONWarning(present[k.key], []byte(k.oldValue)); warning != "" && k.existed {
			plan.diffs[k.key] += warningLine(warning)
			plan.warned++
		}
	}
	return ctx.Err()
}

// printKeys prints the actions, each followed by its diff if it has one.
func (r *reverter) printKeys(w io.Writer, keys []keyAction, diffs map[string]string) {
	first := 0
	for i, k := range keys {
		if diff := diffs[string(k.Key)]; diff != "" {
			printActions(r.env, w, keys[first:i+1])
			fmt.Fprint(w, diff)
			first = i + 1
		}
	}
	printActions(r.env, w, keys[first:])
}

// warningLine formats a warning as the line that is printed below a key's diff. It returns "" for an empty warning.
func warningLine(warning string) string {
	if warning == "" {
		return ""
	}
	return "    Warning: " + warning + "\n"
}
