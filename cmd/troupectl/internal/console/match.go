package console

import (
	"errors"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// openMatch leads from a search's result, or from a key's newest change, to the key. That is the key's live page,
// unless the key has changed since the revision in "at". Then it is the version of that revision, until a compaction.
func (v *visit) openMatch() error {
	shown, err := v.revisionIn("at")
	if err != nil {
		return err
	}
	key := v.Here.Get("key")
	pair, _, err := v.read(key, 0)
	if err != nil {
		return err
	}
	to := v.Here.On("key").With("at", "")
	if pair == nil || pair.ModRevision > shown {
		if _, _, err := v.read(key, shown); !errors.Is(err, rpctypes.ErrCompacted) {
			to = to.At("rev", shown)
		} else {
			v.Gone = shown
		}
	}
	v.redirect(to)
	return nil
}
