package applycmd

import (
	"compress/gzip"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"troupe/cmd/internal/backup/snapshotfile"
	"troupe/cmd/internal/walmatch"
	"troupe/cmd/troupectl/internal/copies"
	"troupe/cmd/troupectl/internal/data"
	"troupe/cmd/troupectl/internal/planner"
	"troupe/proto"
	"troupe/storeactor"
)

// partBytes is how much of a file is fetched from a host in one call. It is limited because the host keeps a call's
// whole output in memory.
const partBytes = 16 << 20

// candidate is a snapshot from which the cluster could continue.
type candidate struct {
	file string
	// end is the position, in the old cluster's log, of the last entry that the snapshot contains.
	end      walmatch.Position
	revision int64
}

// beats reports whether c has newer data than other. The revision counts first, and the log position only breaks a tie.
// A snapshot from before a restore may have the longer log, but it has the lower revision, and must lose.
func (c candidate) beats(other candidate) bool {
	return c.revision > other.revision || c.revision == other.revision && c.end.Compare(other.end) > 0
}

func (r *run) staleSnapshots() []string {
	names, _ := fs.Glob(os.DirFS(r.recoveryFile()), "stale-*.db") // the pattern is valid
	for i, name := range names {
		names[i] = r.recoveryFile(name)
	}
	return names
}

// bestStale returns the newest of the stale snapshots, which this recovery has saved from the survivors that were still
// running.
func (r *run) bestStale() (best candidate, _ error) {
	for _, file := range r.staleSnapshots() {
		db, err := storeactor.InspectDatabase(file, "")
		if err != nil {
			return best, fmt.Errorf("%s: %w; move it away, and run apply again", file, err)
		}
		if c := (candidate{file, walmatch.Position{Term: db.Term, Index: db.Index}, int64(db.Revision)}); c.beats(best) {
			best = c
		}
	}
	return best, nil
}

// continueFromBest finds the best copy of the data after a lost quorum, and writes it to recovered.db, the snapshot
// that apply then restores. The candidates are the surviving members' files, and the snapshots that apply has saved
// from those members before it stopped them. continueFromBest fails with advice if the continuous backup has later
// writes, or if no copy is intact.
func (r *run) continueFromBest(ctx context.Context, survivors []planner.Host) error {
	stale, err := r.bestStale()
	if err != nil {
		return err
	}
	dirs, err := r.fetchCopies(ctx, survivors, stale)
	if err != nil {
		return err
	}
	r.begin("ranking the copies")
	var backup backupEnd
	readBackup := func(ctx context.Context, cluster proto.ClusterID) (*copies.Backup, error) {
		backup = r.readBackupEnd(ctx, cluster, survivors)
		return backup.Backup, nil
	}
	var ranking data.Ranking
	if len(dirs) == 0 {
		backup = r.readBackupEnd(ctx, 0, survivors)
	} else if ranking, err = data.Rank(ctx, dirs, readBackup); err != nil {
		return err
	}
	r.say(ranking.Logs...)
	best := stale
	if ranking.Best.Database != "" {
		replayed, err := r.replay(ctx, ranking.Best)
		if err != nil {
			return err
		}
		if !stale.beats(replayed) {
			r.say(strings.TrimSpace(ranking.Best.Advice + " " + ranking.Doubt))
			best = replayed
		}
	}
	// At an equal revision, the backup may still have later changes to users and leases, which do not raise the revision.
	// So the continuous backup then wins if data.Rank has compared it with the surviving members' files, and has chosen
	// none of those.
	backupWins := backup.Backup != nil && (int64(backup.Revision) > best.revision ||
		int64(backup.Revision) == best.revision && len(dirs) > 0 && ranking.Best.Database == "")
	switch {
	case backupWins:
		return r.restoreInstead(backup)
	case best.file == "":
		return fmt.Errorf(`no survivor has a sound database and WAL. Restore the backup, as "Restore" in docs/apply.md `+
			`shows, or run "troupectl data verify %s/* --rank" for a salvage`, r.recoveryFile("copies"))
	case best == stale:
		r.say(fmt.Sprintf("Continuing from %s, at revision %d, because no files on the hosts reach further. WRITES THAT THE "+
			"MEMBER HAD NOT APPLIED YET ARE LOST.", stale.file, stale.revision))
	}
	return r.writeRecovered(ctx, best, best == stale)
}

// fetchCopies copies the data directories of the members that survive a lost quorum to this machine, and returns the
// paths of the copies. stale is the newest snapshot that was saved from a survivor while it still ran. If a survivor
// has lost only its database, stale is put in the database's place, so that the survivor's WAL can still bring it up to
// date.
func (r *run) fetchCopies(ctx context.Context, survivors []planner.Host, stale candidate) (dirs []string, _ error) {
	if err := os.RemoveAll(r.recoveryFile("copies")); err != nil {
		return nil, err
	}
	for _, h := range survivors {
		if !h.Data {
			continue
		}
		r.begin("copying the data of " + h.Name())
		dir := r.recoveryFile("copies", h.Name())
		database := filepath.Join(dir, "member/snap/db")
		err := errors.Join(os.MkdirAll(filepath.Dir(database), 0o700), os.MkdirAll(filepath.Join(dir, "member/wal"), 0o700),
			r.hosts[h.Address].fetchMember(ctx, dataDir(h.Config.Settings), dir))
		if _, missing := os.Stat(database); err == nil && missing != nil && stale.file != "" {
			err = copyWithoutChecksum(ctx, stale.file, database)
		}
		if err != nil {
			return nil, fmt.Errorf("the data of %s was not copied: %w", h.Name(), err)
		}
		dirs = append(dirs, dir)
	}
	return dirs, nil
}

func copyWithoutChecksum(ctx context.Context, snapshot, to string) error {
	info, err := os.Stat(snapshot)
	if err != nil {
		return err
	}
	return copyDatabase(ctx, snapshot, to, info.Size()-sha256.Size)
}

// fetchMember copies the subdirectory member/ of a stopped member's data directory from the host to this machine.
func (h *host) fetchMember(ctx context.Context, from, to string) error {
	listing, err := h.call(ctx, nil, "member_files", from)
	if err != nil {
		return err
	}
	for name, sizeText := range parseFacts(listing) {
		size, err := strconv.ParseInt(sizeText, 10, 64)
		if err != nil || !filepath.IsLocal(name) {
			return fmt.Errorf("the host lists the file %q with the size %q", name, sizeText)
		}
		file := filepath.Join(to, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
			return err
		}
		fill := func(w io.Writer) error { return h.fetch(ctx, from+"/"+name, size, w) }
		if err := snapshotfile.Write(ctx, file, fill, nil); err != nil {
			return err
		}
	}
	return nil
}

func (h *host) fetch(ctx context.Context, file string, size int64, w io.Writer) error {
	for done := int64(0); done < size; done += partBytes {
		packed, err := h.call(ctx, nil, "file_part", file, fmt.Sprint(partBytes), fmt.Sprint(done/partBytes))
		if err != nil {
			return err
		}
		part, err := gzip.NewReader(strings.NewReader(packed))
		if err == nil {
			_, err = io.CopyN(w, part, min(partBytes, size-done))
		}
		if err != nil {
			return fmt.Errorf("%s: %w", file, err)
		}
	}
	return nil
}

// replay applies all entries of the chosen WAL to the chosen database. That includes the entries after the WAL's commit
// index, because a write can be acknowledged to its client before a follower learns that it is committed.
func (r *run) replay(ctx context.Context, choice copies.Choice) (candidate, error) {
	r.begin("applying the WAL")
	const url = "https://127.0.0.1:2380"
	restored, err := snapshotfile.Restore(ctx, choice.Database, snapshotfile.RestoreOptions{
		Name: "recovered", InitialCluster: "recovered=" + url, PeerURLs: url, DataDir: r.recoveryFile("copies", ".replayed"),
		SkipHashCheck: true, SourceWALDir: choice.WAL, WALEntries: snapshotfile.WALAll,
	}, nil)
	return candidate{filepath.Join(restored.DataDir, "member/snap/db"), choice.End, restored.Revision}, err
}

// writeRecovered writes best to recovered.db as a snapshot. It replaces any such file from an earlier attempt at the
// recovery, which is safe because no restore is using that file.
func (r *run) writeRecovered(ctx context.Context, best candidate, hasChecksum bool) error {
	if err := os.RemoveAll(r.recovered()); err != nil {
		return err
	}
	_, err := snapshotfile.Create(ctx, r.recovered(), func(database string) error {
		if hasChecksum {
			return copyWithoutChecksum(ctx, best.file, database)
		}
		return os.Rename(best.file, database)
	}, nil)
	return err
}
