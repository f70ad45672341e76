package salvage

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"troupe/proto"
	"troupe/storeactor/internal/boltfile"
	"troupe/storeactor/internal/codec"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/dbread"
	"troupe/storeactor/internal/schema"
)

const versions = 200

var pageSize = os.Getpagesize()

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// sample returns a database with authentication, whose last two commits differ in the applied index only.
func sample(t *testing.T) []byte {
	path := t.TempDir() + "/db"
	file, err := boltfile.Open(path, boltfile.Options{NoSync: true, AddressBytes: 1})
	must(t, err)
	writes := []proto.BucketWrite{
		{Bucket: proto.BucketAuth, Key: schema.AuthEnabledKey, Value: []byte{1}},
		{Bucket: proto.BucketAuthUsers, Key: []byte("root"), Value: []byte("\x0a\x04root")},
		{Bucket: proto.BucketCluster, Key: []byte(proto.RevocationKeyPrefix + proto.RevocationID("serial-17")),
			Value: proto.RevocationRecord{Text: "serial-17"}.Encode()},
	}
	for revision := proto.Revision(2); revision < 2+versions; revision++ {
		kv := codec.KeyValue{Key: fmt.Appendf(nil, "key-%03d", revision), Create: revision, Mod: revision, Version: 1,
			Value: bytes.Repeat([]byte("v"), pageSize/16)}
		writes = append(writes, proto.BucketWrite{Bucket: proto.BucketKey, Value: kv.Encode(),
			Key: schema.AppendVersionKey(nil, proto.Version{Main: revision})})
	}
	for _, index := range []uint64{7, 8} {
		must(t, dbfile.Commit(file.Begin, append(writes, proto.BucketWrite{Bucket: proto.BucketMeta,
			Key: schema.MetaConsistentIndex, Value: binary.BigEndian.AppendUint64(nil, index)})...))
		writes = nil
	}
	size := file.Sizes().Total
	must(t, file.Close())
	content, err := os.ReadFile(path)
	must(t, err)
	return content[:size]
}

// salvaged surveys and copies a file, and requires that the copy passes the checks of a start.
func salvaged(t *testing.T, content []byte) (db *Database, report string) {
	t.Helper()
	db, err := Survey(t.Context(), bytes.NewReader(content), int64(len(content)))
	must(t, err)
	path := t.TempDir() + "/db"
	must(t, db.CopyTo(t.Context(), path))
	file, err := os.Open(path)
	must(t, err)
	info, err := dbread.InspectDatabase(file, "")
	must(t, err)
	must(t, os.Remove(path))
	if !info.AuthEnabled && !db.AuthInDoubt() {
		t.Fatalf("authentication was turned off silently: %+v", db)
	}
	lost, unverified := db.Losses()
	return db, strings.Join(slices.Concat(lost, unverified), "\n")
}

func TestOnlyALostLeafCostsRecords(t *testing.T) {
	sound := sample(t)
	for at := 0; at < len(sound); at += pageSize {
		content := bytes.Clone(sound)
		held := bytes.Count(content[at:at+pageSize], []byte("key-"))
		clear(content[at : at+pageSize])
		db, report := salvaged(t, content)
		if db.Versions != versions-held || db.Verified != (held == 0) || db.Index < 7 ||
			strings.Contains(report, "Writes between") != (held > 0) {
			t.Errorf("page %d held %d versions, %d are left at index %d: %s", at/pageSize, held, db.Versions, db.Index, report)
		}
	}
}

func TestLostHeadersCostNothing(t *testing.T) {
	content := sample(t)
	clear(content[:2*pageSize])
	if db, report := salvaged(t, content); !db.Verified || db.Index != 8 {
		t.Errorf("index %d: %s", db.Index, report)
	}
}

func TestChangedRecordsAreReported(t *testing.T) {
	sound := sample(t)
	_, report := salvaged(t, bytes.Replace(sound, []byte("vvv"), []byte("vwv"), 1))
	if !strings.Contains(report, "keys and values fails") || strings.Contains(report, "users") {
		t.Error(report)
	}
	_, report = salvaged(t, bytes.ReplaceAll(sound, []byte("serial-17"), []byte("serial-18")))
	if !strings.Contains(report, "revoked client certificates") {
		t.Error(report)
	}
	db, report := salvaged(t, bytes.ReplaceAll(sound, []byte("authEnabled\x01"), []byte("authEnabled\x00")))
	if !db.AuthInDoubt() || !db.HasRoot() {
		t.Error(report)
	}
}

func TestRandomDamageLeavesASoundCopyAndNoSilentLoss(t *testing.T) {
	sound := sample(t)
	random := rand.New(rand.NewPCG(1, 2))
	for round := range 60 {
		content := bytes.Clone(sound)
		for range 1 + round {
			content[random.IntN(len(content)/pageSize)*pageSize+random.IntN(16<<random.IntN(7))] ^= 1 << random.IntN(8)
		}
		if round%6 == 0 {
			content = content[:random.IntN(len(content))]
		}
		if db, report := salvaged(t, content); db.Versions != versions && report == "" {
			t.Errorf("round %d: %d versions are left", round, db.Versions)
		}
	}
}
