package clustersim

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"troupe/proto"
	"troupe/raftactor"
	"troupe/storeactor/filetest"
)

// restoreInto takes a backup of the running cluster, destroys the cluster, and restores the members of another from
// the backup. The model, the leases and the clients' history carry over.
func (w *world) restoreInto(size int) {
	w.count[fmt.Sprintf("restore of %d into %d members", len(w.initialMembers), size)]++
	p := w.leader()
	for range 3 {
		w.require("a write before the backup", func() bool { return w.writeRegisters(p, "root", w.newPut()) })
	}
	if w.cfg.Archive.URL != "" {
		w.awaitBackup()
	}
	w.require("a lease before the backup", func() bool { return w.grant(p, 2) != nil })
	backup, state := p.backup(), w.head().model
	for _, old := range w.processes() {
		old.retired = true
		old.exit(true, 0)
	}
	w.sleep(time.Second)
	w.backup.earlier, w.backup.earlierSeries = w.log, slices.Clone(w.backup.series)
	w.bootstrap(size)
	w.changeSettingsAtRestore()
	for range size {
		w.log = append(w.log, &entry{model: state, appliedAt: w.tick(), time: w.now(), before: w.membership(),
			after: w.membership()})
	}
	for _, m := range w.members[:size] {
		if err := m.restore(backup, raftactor.LogMeta{Member: m.ID, Cluster: 1}, w.initialMembers); err != nil {
			w.fail(noFailStop, "%s cannot be restored: %v", m.Name, err)
		}
	}
}

func (p *process) backup() (content []byte) {
	p.w.require("a backup", func() bool {
		return p.call("backup", time.Minute, func() bool {
			_, database, _, err := p.troupe.Raft.Snapshots().Open(context.Background())
			if err != nil {
				return false
			}
			content, err = io.ReadAll(database)
			return errors.Join(err, database.Close()) == nil
		})
	})
	return content
}

// restore writes a member's data directory. Like etcdutl, it replaces the members and the position in the database,
// and leaves the database's record of the old voters.
func (m *member) restore(backup []byte, meta raftactor.LogMeta, members []proto.Member) error {
	if err := m.disk.MakeDir(snapDir); err != nil {
		return err
	}
	start, writes, err := raftactor.CreateRestoredLog(m.disk, walDir, snapDir, meta, slices.Clone(members))
	if err != nil {
		return err
	}
	image := bytes.Join(slices.DeleteFunc(slices.Collect(bytes.Lines(backup)), func(line []byte) bool {
		return bytes.HasPrefix(line, []byte(proto.BucketMembers+" "))
	}), nil)
	put := func(bucket proto.Bucket, key, value []byte) {
		image = fmt.Appendf(image, "%s %x=%x\n", bucket, key, value)
	}
	for _, write := range writes {
		if write.Bucket == proto.BucketMembers {
			put(write.Bucket, write.Key, write.Value)
		}
	}
	put(proto.BucketMeta, []byte("consistent_index"), binary.BigEndian.AppendUint64(nil, uint64(start.Index)))
	put(proto.BucketMeta, []byte("term"), binary.BigEndian.AppendUint64(nil, uint64(start.Term)))
	m.database, err = filetest.LoadModelFile(image, m.databaseOptions())
	return err
}
