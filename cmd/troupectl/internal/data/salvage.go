package data

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"troupe/cmd/internal/backup/replay"
	"troupe/cmd/internal/backup/snapshotfile"
	"troupe/cmd/troupectl/internal/copies"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/storeactor"
)

// salvageOptions are the flags of `data salvage`.
type salvageOptions struct {
	walDir, outputDir string
	// peerURLs and auth supply facts that the corruption has made unreadable: the member's peer URLs, and whether
	// authentication is on. Each is empty unless the user has passed its flag.
	peerURLs, auth string
}

var (
	errNothingReadable = errors.New("the database has no readable record, and the WAL does not reach back to an empty " +
		"one. Restore a backup")
	errPartialHistory = errors.New("the WAL does not hold the database's whole history")
)

// salvage saves what is readable in a data directory, as a new cluster of one member. The result gets new cluster and
// member IDs, so that it cannot talk to the old members. It might contradict them, because it has forgotten its votes
// and perhaps some writes.
func salvage(ctx context.Context, dir string, o salvageOptions) (*salvaged, error) {
	m, err := openMember(dir, o.walDir)
	if err != nil {
		return nil, err
	}
	defer m.close()
	if err := cmp.Or(m.checkOutput(o.outputDir), m.checkSalvageable()); err != nil {
		return nil, err
	}
	result, err := m.salvage(ctx, o)
	if err != nil && m.hasBackup() {
		err = fmt.Errorf("%w. %s", err, backupNote)
	}
	return result, err
}

func (m *member) salvage(ctx context.Context, o salvageOptions) (*salvaged, error) {
	database, closeDatabase, err := m.openDatabase()
	if err != nil {
		return nil, err
	}
	defer closeDatabase()
	plans, err := m.plans(ctx, database)
	if err != nil {
		return nil, err
	}
	for _, p := range plans {
		result, err := m.execute(ctx, p, o)
		if !errors.Is(err, errPartialHistory) {
			return result, err
		}
	}
	return nil, errNothingReadable
}

func (m *member) checkOutput(dir string) error {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	for _, original := range []string{filepath.Join(m.files.Data, "member"), m.files.WALDir()} {
		if strings.HasPrefix(dir+"/", original+"/") {
			return fmt.Errorf("--output-dir must be outside %s", original)
		}
	}
	return snapshotfile.RequireEmpty(dir)
}

// execute writes the new data directory according to p. If it fails, it leaves nothing of that directory behind.
func (m *member) execute(ctx context.Context, p *plan, o salvageOptions) (*salvaged, error) {
	members := raftactor.LastKnownMembers(m.files.Disk, m.files.Snap(), p.base, p.wal.Entries)
	target, err := newCluster(members, p, o)
	if err = cmp.Or(err, p.chooseAuth(o.auth)); err != nil {
		return nil, err
	}
	r := &salvaged{HasBackup: m.hasBackup(), Source: p.source, Applied: raftactor.CountRequests(p.wal.Entries),
		Lost: p.lost, Unverified: slices.Concat(p.unverified, m.doubts(p)), HadPeers: len(members.Members) != 1}
	if r.HadPeers {
		r.Unverified = append(r.Unverified, fmt.Sprintf("Other members may hold writes after index %d. A request that "+
			"timed out may have taken effect.", p.reach()))
	}
	if len(r.Lost)+len(r.Unverified) > 0 {
		// An entry adds at most one revision, so a bump based on the last index exceeds the number of revisions that the
		// member can have lost.
		target.BumpRevision = replay.BumpFor(int64(cmp.Or(p.wal.Last, p.reach())))
	}
	if m.State().Index > 0 && !m.Database.Verified {
		r.Unverified = append(r.Unverified, "The database shows no damage, but it has "+noChecksums+".")
	} else if renewed := m.renewedChecksums(); renewed != "" && p.writeBase != nil {
		r.Unverified = append(r.Unverified, "The database has "+renewed+".")
	}
	restored, err := snapshotfile.RestoreFrom(ctx, target, func(path string, _ int) error {
		db, err := p.build(ctx, path)
		r.AuthEnabled = db.AuthEnabled
		// Reject a needless --auth only after the build has succeeded. If the build fails with errPartialHistory, the next
		// plan is tried, and that plan may need --auth.
		if err == nil && p.damaged == nil && o.auth != "" {
			return errors.New("the records of authentication are not damaged: leave out --auth")
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	r.Restored = restored
	r.LastIndex = p.reach()
	r.compare = m.compareCommand()
	r.Commands = m.putInPlace(restored)
	return r, nil
}

// newCluster returns the restore options for a new cluster whose only member is the salvaged member.
func newCluster(members *proto.Membership, p *plan, o salvageOptions) (target snapshotfile.RestoreOptions, err error) {
	id := p.wal.Meta.Member
	self := members.Member(id)
	switch {
	case self != nil:
	case id != 0 && len(members.Members) > 0 && len(p.wal.Entries) > 0 && !slices.Contains(members.Removed, id):
		return target, foreignWAL(fmt.Errorf("the database does not know member %s", id))
	case len(members.Members) == 1:
		self = &members.Members[0]
	default:
		self = &proto.Member{}
	}
	urls := cmp.Or(o.peerURLs, strings.Join(self.PeerURLs, ","))
	if urls == "" {
		return target, errors.New("the files do not say which member this is: pass its --initial-advertise-peer-urls")
	}
	name := cmp.Or(self.Name, "default") // the name is empty if the member has never started
	return snapshotfile.RestoreOptions{DataDir: o.outputDir, Name: name, PeerURLs: urls, Token: copies.NewToken(),
		InitialCluster: name + "=" + strings.ReplaceAll(urls, ",", ","+name+"=")}, nil
}

// chooseAuth applies choice, the value of --auth, to a corrupt database. It returns an error if choice is empty
// although the corruption hides whether authentication was on. It also returns an error if authentication may be on,
// but the user root is not readable, unless choice is "off".
func (p *plan) chooseAuth(choice string) error {
	const off = "--auth=off lets every client in until you run `troupectl auth enable`"
	db := p.damaged
	switch {
	case db == nil, choice == "" && !db.AuthInDoubt():
		return nil
	case choice != "off" && !db.HasRoot():
		return errors.New("authentication may have been on, but no user root is readable. " + off)
	case choice == "":
		return errors.New("the damage hides whether authentication was on. --auth=on keeps the users' access rules; " + off)
	}
	db.SetAuth(choice == "on")
	return nil
}

// build writes the new database to path, and returns a description of that database.
func (p *plan) build(ctx context.Context, path string) (db storeactor.DatabaseInfo, err error) {
	if p.writeBase != nil {
		if err := p.writeBase(path); err != nil {
			return db, err
		}
	}
	// ApplyWAL runs even if there are no entries, because it also proves that a member can load the database.
	if err := snapshotfile.ApplyWAL(ctx, path, p.wal.Entries); err != nil {
		return db, fmt.Errorf("apply the WAL: %w", err)
	}
	db, err = storeactor.InspectDatabase(path, "")
	if err == nil && db.Revision < p.revisionMin {
		err = errPartialHistory // for example, etcd began a new WAL beside an old database
	}
	return db, err
}
