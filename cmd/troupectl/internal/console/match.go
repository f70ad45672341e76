package console

import (
	"errors"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// openMatch handles a click on a search result, or on a key's newest change, and redirects to the key's page. The
// parameter "at" contains the revision that the user was looking at.
//
// If the key has not changed since that revision, the target is the key's live page. If the key has changed or was
// deleted, the target is the key's version at that revision. If that revision is compacted, the target is the live page
// with a notice.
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
