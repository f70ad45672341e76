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

// The managedFields of a Kubernetes object record which client has set each field. They make up most of the object's
// lines and change with nearly every write, so the console hides them until the user asks for them.

// isObject reports whether a stored value is a Kubernetes object that the built-in decoder handles. It is false if the
// user has configured another decoder. Decoding may still fail, because the object may be encrypted or corrupt.
func (v *visit) isObject(stored []byte) bool { return v.decoder == "" && kube.Describe(stored) != "" }

func (v *visit) foldsManagedFields() bool { return v.Here.Get("managed") == "" }

// foldObject returns the YAML to show for a Kubernetes object, with its managedFields folded into one line unless the
// user has asked for them. If the object has managedFields, foldObject also returns a link that shows or hides them.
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

// objectAtMatch is like foldObject, but also returns where a search pattern matches in the returned YAML. pattern may
// be nil, and the match is nil if there is none.
//
// If the match lies in the folded managedFields, objectAtMatch returns the whole YAML. If the match lies in a string
// that the YAML shows escaped or in base64, the returned match reaches from the start of that string to the end of its
// line.
func (v *visit) objectAtMatch(pattern *search.Pattern, stored, yaml []byte) ([]byte, *valueMatch, *label) {
	folded, fold := v.foldObject(yaml)
	if m := locate(pattern, folded); m != nil || pattern == nil {
		return folded, m, fold
	}
	if m := locate(pattern, yaml); m != nil {
		return yaml, m, nil
	}
	whole, escaped, _ := kube.DecodeWithEscaped(stored) // stored has already been decoded without an error
	for _, e := range escaped {
		if _, _, found := pattern.First([]byte(e.Text)); found {
			line, _, _ := bytes.Cut(whole[e.Offset:], []byte("\n"))
			return whole, &valueMatch{e.Offset, e.Offset + len(line)}, nil
		}
	}
	return folded, nil, fold
}

// compareObjects returns a diff of two Kubernetes objects that leaves out their managedFields, or a view that explains
// that an encrypted object cannot be compared. It returns nil if the caller should show the ordinary diff instead, for
// example if neither value is an object, or if only the managedFields differ.
func (v *visit) compareObjects(before, after []byte) *diffView {
	if !v.isObject(before) && !v.isObject(after) || bytes.Equal(before, after) {
		return nil
	}
	from, fromErr := kube.Decode(before)
	to, toErr := kube.Decode(after)
	err := cmp.Or(fromErr, toErr)
	if errors.Is(err, kube.ErrEncrypted) { // each write changes every byte of an encrypted value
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
