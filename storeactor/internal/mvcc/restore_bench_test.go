package mvcc

import (
	"errors"
	"fmt"
	"path/filepath"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"
	gproto "google.golang.org/protobuf/proto"

	"troupe/proto"
	"troupe/storeactor/internal/boltfile"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/dbread"
	"troupe/storeactor/internal/schema"
)

// A start with a million keys of 64 bytes, each put once in no order, and values of 256.
func BenchmarkRestore_AMillionKeys(b *testing.B) {
	const keys, perCommit = 1_000_000, 10_000
	path := filepath.Join(b.TempDir(), "db")
	file, err := boltfile.Open(path, boltfile.Options{NoSync: true})
	if err != nil {
		b.Fatal(err)
	}
	defer func() { _ = file.Close() }()
	value := make([]byte, 256)
	for i := 0; i < keys; i += perCommit {
		w, err := file.Begin()
		if err != nil {
			b.Fatal(err)
		}
		for n := i; n < i+perCommit; n++ {
			revision := int64(n + 2)
			kv, err := gproto.Marshal(&mvccpb.KeyValue{Key: fmt.Appendf(nil, "%064d", n*7919%keys), Value: value,
				CreateRevision: revision, ModRevision: revision, Version: 1})
			if err != nil {
				b.Fatal(err)
			}
			key := schema.AppendVersionKey(nil, proto.Version{Main: proto.Revision(revision)})
			if err := w.Put(proto.BucketKey, key, kv); err != nil {
				b.Fatal(err)
			}
		}
		if _, err := w.Commit(); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportAllocs()
	for b.Loop() {
		b.StopTimer()
		// A commit drops the stored freelist, as a running member does.
		record := proto.BucketWrite{Bucket: proto.BucketMeta, Key: schema.MetaTerm, Value: make([]byte, 8)}
		if err := errors.Join(dbfile.Commit(file.Begin, record), file.Close()); err != nil {
			b.Fatal(err)
		}
		b.StartTimer()
		if file, err = boltfile.Open(path, boltfile.Options{NoSync: true, NewLoader: dbread.NewLoader}); err != nil {
			b.Fatal(err)
		}
		r, err := Restore(file, 0)
		if err != nil || r.Keys.keys != keys {
			b.Fatal(err)
		}
		r.View.Release()
	}
}
