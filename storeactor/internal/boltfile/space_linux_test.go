package boltfile

import (
	"crypto/rand"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
)

func TestReserve_KeepsAPartForTheCopy(t *testing.T) {
	file := openUntilEnd(t, filepath.Join(t.TempDir(), "db")).(*File)
	for i, step := range []struct {
		do   func()
		want int64
	}{
		{file.HoldReserve, dbfile.ReserveBytes + dbfile.CopyReserveBytes},
		{file.ReleaseReserve, dbfile.CopyReserveBytes},
		{file.ReleaseReserve, dbfile.CopyReserveBytes},
		{file.ReleaseReserveForCopy, 0},
		{file.ReleaseReserve, 0},
		{file.HoldReserve, dbfile.ReserveBytes + dbfile.CopyReserveBytes},
	} {
		step.do()
		info, err := file.reserve.file.Stat()
		noError(t, err)
		if held := file.reserve.bytes; held != step.want || info.Size() != step.want {
			t.Errorf("step %d: holds %d in a file of %d, want %d", i, held, info.Size(), step.want)
		}
	}
}

// A hole stands in for compression: both leave the file with fewer blocks than pages.
func TestMayCompress_ComparesBlocksWithPages(t *testing.T) {
	file, value := openUntilEnd(t, filepath.Join(t.TempDir(), "db")).(*File), make([]byte, 4<<20)
	_, err := rand.Read(value)
	noError(t, err)
	commitWrites(t, file, []proto.BucketWrite{{Bucket: proto.BucketKey, Key: []byte("k"), Value: value}})
	noError(t, file.generation.file.Sync())
	var fs unix.Statfs_t
	noError(t, unix.Statfs(file.path, &fs))
	if got := dbfile.DiskOf(file).MayCompress(); got != (uint32(fs.Type) == unix.BTRFS_SUPER_MAGIC) {
		t.Errorf("with random data: %v", got)
	}
	const punch = unix.FALLOC_FL_PUNCH_HOLE | unix.FALLOC_FL_KEEP_SIZE
	noError(t, unix.Fallocate(int(file.generation.file.Fd()), punch, 1<<20, 2<<20))
	noError(t, file.generation.file.Sync())
	if !dbfile.DiskOf(file).MayCompress() {
		t.Error("half of the blocks are not taken for compression")
	}
}
