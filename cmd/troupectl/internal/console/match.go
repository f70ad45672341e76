package console

// openMatch leads from a search's result to its key. That is the key's live page, unless the key has changed since the
// revision in "at", which was searched. Then it is the version that has matched, until that is compacted.
func (v *visit) openMatch() error {
	searched, err := v.revisionIn("at")
	if err != nil {
		return err
	}
	pair, _, err := v.read(v.Here.Get("key"), 0)
	if err != nil {
		return err
	}
	to := v.Here.On("key").With("at", "")
	if pair == nil || pair.ModRevision > searched {
		to = to.At("rev", searched).With("or", "present")
	}
	v.redirect(to)
	return nil
}
