package console

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"

	"troupe/cmd/troupectl/internal/kube"
	"troupe/cmd/troupectl/internal/search"
	"troupe/cmd/troupectl/internal/values"
)

// A Kubernetes object's managedFields say which client has set each field. They are most of its lines, and change with
// nearly every write, so the console leaves them out until the user asks.

// isObject reports whether the built-in decoder is in charge of a value, which may still be encrypted or damaged.
func (v *visit) isObject(stored []byte) bool { return v.decoder == "" && kube.Describe(stored) != "" }

func (v *visit) foldsManagedFields() bool { return v.Here.Get("managed") == "" }

// foldObject returns the YAML to show. If it has managedFields, there is also a link that shows or hides them.
func (v *visit) foldObject(yaml []byte) ([]byte, *label) {
	before, managed, after := kube.CutManagedFields(yaml)
	if len(managed) == 0 {
		return yaml, nil
	}
	if !v.foldsManagedFields() {
		return yaml, &label{"Hide managedFields", v.Here.With("managed", "")}
	}
	folded := fmt.Appendf(nil, "  managedFields: # %d lines are folded\n", bytes.Count(managed, []byte("\n")))
	return slices.Concat(before, folded, after), &label{"Show managedFields", v.Here.With("managed", "1")}
}

// objectAtMatch is foldObject with the match of a search, which may be nil. If the folded YAML does not show the
// match, it returns the whole YAML. A match within an escaped or base64 string marks the rest of that string's line.
func (v *visit) objectAtMatch(pattern *search.Pattern, stored, yaml []byte) ([]byte, *valueMatch, *label) {
	folded, fold := v.foldObject(yaml)
	if m := locate(pattern, folded); m != nil || pattern == nil {
		return folded, m, fold
	}
	if m := locate(pattern, yaml); m != nil {
		return yaml, m, nil
	}
	whole, escaped, _ := kube.DecodeWithEscaped(stored) // it has been decoded before
	for _, e := range escaped {
		if _, _, found := pattern.First([]byte(e.Text)); found {
			line, _, _ := bytes.Cut(whole[e.Offset:], []byte("\n"))
			return whole, &valueMatch{e.Offset, e.Offset + len(line)}, nil
		}
	}
	return folded, nil, fold
}

// compareObjects returns nil where the usual diff is right, such as when only managedFields differ.
func (v *visit) compareObjects(before, after []byte) *diffView {
	if !v.isObject(before) && !v.isObject(after) || bytes.Equal(before, after) {
		return nil
	}
	from, fromErr := kube.Decode(before)
	to, toErr := kube.Decode(after)
	err := cmp.Or(fromErr, toErr)
	if errors.Is(err, kube.ErrEncrypted) { // each write changes every byte
		return &diffView{Instead: "The value cannot be compared, because " + err.Error() + "."}
	}
	if err != nil || !v.foldsManagedFields() {
		return nil
	}
	fromHead, fromManaged, fromTail := kube.CutManagedFields(from)
	toHead, toManaged, toTail := kube.CutManagedFields(to)
	lines := values.Diff(slices.Concat(fromHead, fromTail), slices.Concat(toHead, toTail))
	if len(lines) == 0 {
		return nil
	}
	view := newDiffView(lines)
	if !bytes.Equal(fromManaged, toManaged) {
		view.Note = "The changes to managedFields are left out."
	}
	return view
}
