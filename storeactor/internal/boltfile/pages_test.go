package boltfile

import (
	"encoding/binary"
	"math/rand/v2"
	"path/filepath"
	"testing"

	"troupe/proto"
)

// A false alarm would keep a follower from ever catching up.
func TestCheckPages_AcceptsEveryTreeThatBwriteTxs(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	file, err := Open(path, Options{NoSync: true})
	noError(t, err)
	defer func() { noError(t, file.Close()) }()
	random := rand.New(rand.NewPCG(3, 4))
	for range 100 {
		w, err := file.Begin()
		noError(t, err)
		for range 1 + random.IntN(3) {
			from, remove := random.IntN(1000), random.IntN(2) == 0
			for i := range random.IntN(2 << random.IntN(11)) {
				// Long keys make a deep tree.
				key := append(binary.BigEndian.AppendUint64(nil, uint64(from+i)%1000), make([]byte, 400)...)
				if remove {
					noError(t, w.Delete(proto.BucketKey, key))
				} else {
					noError(t, w.Put(proto.BucketKey, key, make([]byte, random.IntN(2<<random.IntN(13)))))
				}
			}
		}
		_, err = w.Commit()
		noError(t, err)
		loader := &testLoader{}
		_, err = checkPages(file.generation.file, loader)
		noError(t, err)
		loader.mustEqual(t, file)
	}
}
