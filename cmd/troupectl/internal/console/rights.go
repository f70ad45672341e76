package console

import (
	"net/http"

	"troupe/cmd/troupectl/internal/access"
	"troupe/cmd/troupectl/internal/changes"
	"troupe/cmd/troupectl/internal/listing"
)

// This file checks the user's permissions, so that a page offers only the actions that the user's roles allow.

func keysOf(q listing.Query) access.Keys {
	from, end := q.Bounds()
	return access.Keys{Key: []byte(from), RangeEnd: []byte(end)}
}

// IsAdmin reports whether the user may see the users and roles.
func (v *visit) IsAdmin() bool { return v.cluster.Rights(v.ctx).Admin() }

// MayRead reports whether the user may read a key.
func (v *visit) MayRead(key string) bool {
	return v.cluster.Rights(v.ctx).On(access.Keys{Key: []byte(key)}).Read == access.All
}

// MayWrite reports whether the console runs with --write and the user may change key.
func (v *visit) MayWrite(key string) bool {
	return v.writable && v.userMayWrite(key)
}

func (v *visit) userMayWrite(key string) bool {
	return v.cluster.Rights(v.ctx).On(access.Keys{Key: []byte(key)}).Write == access.All
}

// revertCommand returns the troupectl command that restores key to its state just before revision. It returns "" if the
// user has no permission to write the key, or if the key contains a NUL byte. The console need not run with --write for
// this, because the user runs the command.
func (v *visit) revertCommand(key string, revision int64) string {
	if !v.userMayWrite(key) {
		return ""
	}
	return changes.RevertCommand(v.env, key, revision)
}

// Writable reports whether the console runs with --write and the user may change at least one key. Every page calls it,
// so it uses the cached permissions and never waits for the cluster.
func (v *visit) Writable() bool {
	return v.writable && v.cluster.KnownRights().On(keysOf(listing.Query{})).Write != access.None
}

// KnowsRights reports whether the user's permissions have been read from the cluster. Until they have, the result of
// Writable depends on --write alone.
func (v *visit) KnowsRights() bool { return v.cluster.KnownRights().Known() }

// MayCreateIn reports whether the console runs with --write and the user may write at least one key with prefix.
func (v *visit) MayCreateIn(prefix string) bool {
	return v.writable && v.cluster.Rights(v.ctx).On(keysOf(listing.Query{Prefix: prefix})).Write != access.None
}

// firstPage returns a link to the first page of the listing q. If the user may read only a part of the listing, the
// link leads to the beginning of that part. firstPage returns nil if q already starts there.
func (v *visit) firstPage(q listing.Query) *link {
	from := q.From
	if from == "" {
		return nil
	}
	starts := []string{""}
	if !v.IsAdmin() {
		for _, r := range v.readable() {
			starts = append(starts, r.Key)
		}
	}
	for _, q.From = range starts {
		if q.From < from && v.cluster.Rights(v.ctx).On(keysOf(q)).Read == access.All {
			return new(v.Here.With("from", q.From))
		}
	}
	return nil
}

// showParts responds in place of a page about a key prefix that the user may not read as a whole. It lists the keys and
// ranges within the prefix that the user may read. If there are none, it returns refusal, the cluster's original error.
func (v *visit) showParts(refusal error) error {
	var parts []label
	for _, r := range v.readable() {
		if !keysOf(v.query()).Overlaps(access.Keys{Key: []byte(r.Key), RangeEnd: []byte(r.End)}) {
			continue
		}
		part := rangeLabel(r.Key, r.End)
		part.Link = part.Link.At("rev", v.Revision)
		if r.End != "" {
			part.Link = v.inPeriod(part.Link)
		}
		parts = append(parts, part)
	}
	if len(parts) == 0 {
		return refusal
	}
	return render(v, http.StatusOK, "parts", parts)
}

// readable returns the keys and ranges that the user's roles may read. It returns nothing if the roles cannot be read,
// for example without a quorum.
func (v *visit) readable() []listing.Range {
	if v.Source.Alone != "" {
		return nil
	}
	ctx, cancel := v.env.Timeout(v.ctx)
	defer cancel()
	ranges, _ := listing.Readable(ctx, v.Source.Client, v.User()) // on an error, the denial is shown without links
	return ranges
}
