package boltfile

import (
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
)

func TestErrors_NameTheDatabaseAfterADefragmentation(t *testing.T) {
	for name, mode := range map[string]int{"a write fails": os.O_RDONLY, "a read fails": os.O_WRONLY} {
		t.Run(name, func(t *testing.T) {
			f := openTestFile(t, smallFile)
			copied, err := f.Copy()
			noError(t, err)
			_, err = copied.Become()
			noError(t, err)
			restricted, err := os.OpenFile(f.path, mode, 0)
			noError(t, err)
			noError(t, unix.Dup2(int(restricted.Fd()), int(f.generation.file.Fd())))
			noError(t, restricted.Close())

			err = dbfile.Commit(f.Begin, proto.BucketWrite{Bucket: proto.BucketKey, Key: revisionKey(2), Value: []byte("v")})
			if err == nil || strings.Contains(err.Error(), "db.tmp") || !strings.Contains(err.Error(), f.path) {
				t.Errorf("the error is %v", err)
			}
		})
	}
}
