package console

import (
	"net/http"

	"troupe/cmd/troupectl/internal/access"
	"troupe/cmd/troupectl/internal/changes"
	"troupe/cmd/troupectl/internal/listing"
)

// A page offers only what the user's roles allow.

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

// MayWrite reports whether the console and the user may change a key.
func (v *visit) MayWrite(key string) bool {
	return v.writable && v.userMayWrite(key)
}

func (v *visit) userMayWrite(key string) bool {
	return v.cluster.Rights(v.ctx).On(access.Keys{Key: []byte(key)}).Write == access.All
}

// revertCommand is empty if the cluster would refuse it to the user. It needs no --write, since the user runs it.
func (v *visit) revertCommand(key string, revision int64) string {
	if !v.userMayWrite(key) {
		return ""
	}
	return changes.RevertCommand(v.env, key, revision)
}

// Writable reports whether the console and the user may change any key. It is for every page, so it does not wait.
func (v *visit) Writable() bool {
	return v.writable && v.cluster.KnownRights().On(keysOf(listing.Query{})).Write != access.None
}

// KnowsRights reports whether Writable rests on the user's permissions, and not on --write alone.
func (v *visit) KnowsRights() bool { return v.cluster.KnownRights().Known() }

// MayCreateIn reports whether the console and the user may write some key with a prefix.
func (v *visit) MayCreateIn(prefix string) bool {
	return v.writable && v.cluster.Rights(v.ctx).On(keysOf(listing.Query{Prefix: prefix})).Write != access.None
}

// firstPage links to the beginning of a listing, or of that part of it which the user may read. It returns nil there.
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

// showParts stands in for a folder that the members have refused, if the user may read some of it.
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

// readable returns the keys and ranges that the user's roles may read, as far as the cluster tells.
func (v *visit) readable() []listing.Range {
	if v.Source.Alone != "" {
		return nil
	}
	ctx, cancel := v.env.Timeout(v.ctx)
	defer cancel()
	ranges, _ := listing.Readable(ctx, v.Source.Client, v.User()) // a refusal stands without them
	return ranges
}
