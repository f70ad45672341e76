package continuous

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"troupe/cmd/internal/backup/objectstore"
)

const (
	// OwnerPrefix begins the names of the numbered objects that record the Owner. Only the highest number counts.
	OwnerPrefix   = "troupe-owner-"
	ownerBytesMax = 16 << 20
	// ownerAttempts limits the attempts of UpdateOwner. It exceeds the number of members that can race to add a record.
	ownerAttempts = 16
)

var ownerPattern = regexp.MustCompile(`^` + OwnerPrefix + `\d{12}$`)

// RecordedOwner reads the last owner record. If there is no record, it returns an Owner without clusters.
func (a Backup) RecordedOwner(ctx context.Context) (*Owner, error) {
	names, err := a.names(ctx, "", ownerPattern, false)
	if err != nil || len(names) == 0 {
		return &Owner{}, err
	}
	name := names[len(names)-1]
	number, _ := strconv.ParseUint(strings.TrimPrefix(name, OwnerPrefix), 10, 64) // twelve digits fit
	o := &Owner{Recorded: true, number: number}
	if a.readOwner(ctx, name, o) == nil {
		return o, nil
	}
	// The failure to read the owner record may be an outage of the object store. So read other objects, and then the
	// record again. The record counts as unusable only if the other reads succeed and it fails a second time.
	last, err := a.lastWritten(ctx)
	if err != nil {
		return nil, err
	}
	fault := a.readOwner(ctx, name, o)
	switch {
	case fault == nil:
		return o, nil
	case ctx.Err() != nil || last == nil && !Unusable(fault):
		return nil, fault
	case last == nil:
		return &Owner{number: number}, nil // no chain has a head, so there is nothing to own
	}
	return &Owner{Recorded: true, number: number, Clusters: []Claim{{Cluster: last.Cluster()}},
		Damage: fmt.Errorf("the backup's owner is unknown, because %w. Only cluster %s, which wrote last, goes on "+
			"writing. Name the owner with `troupectl backup transfer --to CLUSTER-ID --url URL`", fault, last.Cluster())}, nil
}

func (a Backup) readOwner(ctx context.Context, name string, o *Owner) error {
	data, err := a.Store.Read(ctx, name, ownerBytesMax)
	if errors.Is(err, objectstore.ErrNotFound) {
		return &ObjectError{name, ErrMissing}
	}
	if err != nil {
		return fmt.Errorf("object %s cannot be read: %w", name, err)
	}
	lines := bytes.Split(data, []byte("\n"))
	if len(lines) < 2 || !bytes.Equal(data, sealOwner(lines[1])) || json.Unmarshal(lines[1], o) != nil {
		return &ObjectError{name, ErrAltered}
	}
	return nil
}

func (a Backup) lastWritten(ctx context.Context) (*Chain, error) {
	names, err := a.ChainNames(ctx)
	if err != nil {
		return nil, err
	}
	heads, err := a.Heads(ctx, names)
	return LastWritten(heads), err
}

// LastWritten returns the chain whose head has the latest time, or nil if none has a head.
func LastWritten(chains []*Chain) (last *Chain) {
	for _, c := range chains {
		if c.Head != nil && (last == nil || c.Head.Segment.End.Time.After(last.Head.Segment.End.Time)) {
			last = c
		}
	}
	return last
}

func sealOwner(text []byte) []byte {
	lines := fmt.Appendf(nil, "%s%s\n%s\n", magic, formatVersion, text)
	return fmt.Appendln(lines, checksum(lines))
}

// Owner returns the recorded owner. A backup without an owner record belongs to the clusters that have written its
// chains. names lists those chains.
func (a Backup) Owner(ctx context.Context, names []string) (*Owner, error) {
	o, err := a.RecordedOwner(ctx)
	if err != nil || o.Recorded || len(names) == 0 {
		return o, err
	}
	first := ClusterOf(names[0])
	if !slices.ContainsFunc(names, func(chain string) bool { return ClusterOf(chain) != first }) {
		o.Clusters = []Claim{{Cluster: first}}
		return o, nil
	}
	heads, err := a.Heads(ctx, names)
	o.Clusters = unrecordedClaims(heads)
	return o, err
}

// unrecordedClaims derives the claims, which list the clusters that may write, for a backup that has no owner record,
// as written by version 0.4. If a restored cluster counted as having replaced an earlier cluster there, the claims
// preserve that.
func unrecordedClaims(heads []*Chain) (claims []Claim) {
	all := Timelines(heads)
	for i, h := range slices.Backward(all) {
		var replaced []*Chain
		for _, earlier := range all[i+1:] {
			// Revisions show which is the later restore, even if a clock was wrong.
			misdated := earlier.Origin().Kind == Restored && earlier.Origin().At.Revision > h.End().Revision
			if h.Supersedes(earlier) && !misdated {
				replaced = append(replaced, earlier...)
			}
		}
		claims = slices.DeleteFunc(claims, func(c Claim) bool { return c.Cluster == h[0].Cluster() })
		claims = append(claims, Claim{Cluster: h[0].Cluster(), Follows: LastSegments(replaced)})
	}
	return claims
}

// UpdateOwner reads the owner, calls edit on it, and writes a new owner record if edit reports a change. It starts over
// if another process has added a record meanwhile.
//
// If the last record is unusable, the owner is only a guess, and a new record would make that guess look like a fact.
// So UpdateOwner then writes nothing, unless edit clears Damage.
func (a Backup) UpdateOwner(ctx context.Context, names []string, edit func(*Owner) (changed bool, err error)) error {
	for range ownerAttempts {
		o, err := a.Owner(ctx, names)
		if err != nil {
			return err
		}
		changed, err := edit(o)
		if err != nil || !changed || o.Damage != nil {
			return err
		}
		text, _ := json.Marshal(o) // strings and numbers always encode
		err = a.Store.Create(ctx, fmt.Sprintf("%s%012d", OwnerPrefix, o.number+1), sealOwner(text))
		if !errors.Is(err, objectstore.ErrExists) {
			return err
		}
	}
	return fmt.Errorf("the owner of %s keeps changing, or listings do not show its last record", a.Store)
}

// Transfer makes a cluster the only owner of the backup. It returns the IDs of the clusters that must stop writing.
func (a Backup) Transfer(ctx context.Context, cluster string) (dismissed []string, err error) {
	names, err := a.ChainNames(ctx)
	if err != nil {
		return nil, err
	}
	err = a.UpdateOwner(ctx, names, func(o *Owner) (bool, error) {
		if len(o.Clusters) == 0 {
			return false, fmt.Errorf("there is no continuous backup at %s", a.Store)
		}
		o.Damage = nil
		o.Members = nil // some may belong to a dismissed cluster; the new owner's members add themselves
		for _, claim := range o.Clusters {
			o.Dismissed = append(o.Dismissed, claim.Cluster)
		}
		for _, chain := range names {
			o.Dismissed = append(o.Dismissed, ClusterOf(chain))
		}
		slices.Sort(o.Dismissed)
		o.Dismissed = slices.DeleteFunc(slices.Compact(o.Dismissed), func(id string) bool { return id == cluster })
		o.Clusters = []Claim{{Cluster: cluster, Transferred: true}}
		dismissed = o.Dismissed
		return true, nil
	})
	return dismissed, err
}

// markReplaced sets Chain.Replaced.
func (a Backup) markReplaced(ctx context.Context, chains []*Chain) error {
	if len(chains) < 2 {
		return nil
	}
	o, err := a.RecordedOwner(ctx)
	if err != nil {
		return err
	}
	for _, c := range chains {
		c.Replaced = o.Successor(c.Cluster(), chains) != nil
	}
	return nil
}
