package snapshotfile

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"os"
	"slices"
	"testing"
)

func withChecksum(database []byte) []byte {
	sum := sha256.Sum256(database)
	return slices.Concat(database, sum[:])
}

func spoiled(backup []byte) map[string][]byte {
	altered := slices.Clone(backup)
	altered[100] ^= 1
	return map[string][]byte{"altered": altered, "truncated": backup[:len(backup)-sectorBytes], "empty": nil}
}

func TestStream_EndsOnlyAnIntactBackupWithItsChecksum(t *testing.T) {
	backup := withChecksum(bytes.Repeat([]byte("page"), 1024))
	for _, chunkBytes := range []int{1, 31, 33, 4096, 5000} {
		stream := func(input []byte) ([]byte, error) {
			var out bytes.Buffer
			_, err := Stream(&out, func(w io.Writer) error {
				for chunk := range slices.Chunk(input, chunkBytes) {
					_, err := w.Write(chunk)
					must(t, err)
				}
				return nil
			})
			return out.Bytes(), err
		}
		if got, err := stream(backup); err != nil || !bytes.Equal(got, backup) {
			t.Errorf("chunks of %d: %d bytes, %v", chunkBytes, len(got), err)
		}
		for name, input := range spoiled(backup) {
			if got, err := stream(input); err == nil || hasChecksum(int64(len(got))) {
				t.Errorf("%s: %d bytes, %v", name, len(got), err)
			}
		}
	}
}

func TestRestoreStream(t *testing.T) {
	database, err := os.ReadFile(killedMember(t, 1, nil) + "/snap/db")
	must(t, err)
	backup := withChecksum(database)
	o := RestoreOptions{Name: "m", DataDir: t.TempDir(), InitialCluster: "m=http://127.0.0.1:1",
		PeerURLs: "http://127.0.0.1:1"}
	for name, input := range spoiled(backup) {
		if _, err := RestoreStream(t.Context(), bytes.NewReader(input), o, nil); err == nil {
			t.Fatalf("%s was restored", name)
		}
		must(t, RequireEmpty(o.DataDir))
	}

	stalled, feed := io.Pipe()
	defer func() { _ = feed.Close() }()
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		_, _ = feed.Write(backup[:100])
		cancel()
	}()
	if _, err := RestoreStream(ctx, stalled, o, nil); !errors.Is(err, context.Canceled) {
		t.Fatalf("an interrupted restore: %v", err)
	}

	restored, err := RestoreStream(t.Context(), bytes.NewReader(backup), o, nil)
	must(t, err)
	info, err := Verify(t.Context(), o.DataDir+"/member/snap/db", true, nil)
	if err != nil || info.Revision != restored.Revision || restored.Snapshot.SHA256 == "" {
		t.Errorf("restored %+v, and found %+v, %v", restored, info, err)
	}
}
