package walactor

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"

	"troupe/actors"
	"troupe/actors/actorstest"
	"troupe/proto"
	"troupe/raftactor/disk"
	"troupe/raftactor/disktest"
	"troupe/raftactor/internal/wal"
)

const (
	blockBytes = 4 << 10
	// writtenBytes is more than the test's entries take.
	writtenBytes = 8 * blockBytes
)

// blockFault says whether a block cannot be read. round counts the times that the page cache was dropped.
type blockFault func(block int64, round int) bool

// badBlockDisk fails each read that touches a bad block.
type badBlockDisk struct {
	disk.Disk
	bad   blockFault
	round int
}

type badBlockFile struct {
	disk.File
	on *badBlockDisk
}

func (d *badBlockDisk) Open(name string) (disk.File, error) {
	file, err := d.Disk.Open(name)
	return badBlockFile{file, d}, err
}

func (*badBlockDisk) SegmentBytes() int64 { return 4 * writtenBytes }

func (f badBlockFile) Uncache() { f.on.round++ }

func (f badBlockFile) ReadAt(p []byte, offset int64) (int, error) {
	for block := offset / blockBytes; block*blockBytes < offset+int64(len(p)); block++ {
		if f.on.bad != nil && f.on.bad(block, f.on.round) {
			return 0, &fs.PathError{Op: "read", Err: syscall.EIO}
		}
	}
	return f.File.ReadAt(p, offset)
}

func TestTail_CallsOnlyABadSectorDamaged(t *testing.T) {
	for name, c := range map[string]struct {
		bad     blockFault
		damaged bool
	}{
		"a bad block":       {func(block int64, _ int) bool { return block == 1 }, true},
		"a bad first block": {func(block int64, _ int) bool { return block == 0 }, true},

		"a block that recovers": {func(block int64, round int) bool { return block == 1 && round < rereads-1 }, false},
		"a disk that is away":   {func(int64, int) bool { return true }, false},
		"it is away at the end": {func(block int64, round int) bool { return block == 1 || round >= rereads }, false},
		"only the cache has a block": {
			func(block int64, round int) bool { return block > 0 || round > 0 }, false},
		"only unwritten space can be read": {
			func(block int64, _ int) bool { return block*blockBytes < writtenBytes }, false},
	} {
		t.Run(name, func(t *testing.T) {
			d := &badBlockDisk{Disk: disktest.New(1)}
			log, err := wal.Create(d, crashWALDir, readMeta)
			metrics, metricsErr := NewLogMetrics(prometheus.NewRegistry())
			if err := errors.Join(err, metricsErr); err != nil {
				t.Fatal(err)
			}
			var found []proto.Finding
			stepper := actorstest.NewStepper(1)
			client, err := Spawn(actors.NewSystem(actors.Config{Name: "wal", Dispatcher: stepper, Log: zerolog.Nop()}), Config{
				Log: log, Disk: d, Owner: &completions{}, Logger: zerolog.Nop(), Meter: &Meter{Metrics: metrics, Now: time.Now},
				Found: func(f proto.Finding) { found = append(found, f) },
			})
			large := entryAppend(2)
			large.Entries[0].Data = bytes.Repeat([]byte{'x'}, 3*blockBytes)
			if err := errors.Join(err, client.Tell(entryAppend(1)), client.Tell(large)); err != nil {
				t.Fatal(err)
			}
			stepper.Run(100)
			tail := NewTail(log, func(context.Context, proto.Index) error { return nil }, client.Tell)
			d.bad = c.bad
			if _, err := tail.Read(t.Context(), 1, 2); !proto.IsIOFailure(err) || errors.Is(err, wal.ErrNotRetained) {
				t.Fatalf("the first failed read: %v", err)
			}
			stepper.Run(100)
			_, err = tail.Read(t.Context(), 1, 2)
			if c.damaged != (len(found) == 1) || c.damaged != errors.Is(err, wal.ErrNotRetained) || d.round == 0 {
				t.Errorf("after %d rounds the findings are %+v, and the next read gives %v", d.round, found, err)
			}
		})
	}
}
