package snapshotfile

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestPackedBackupIsNamedAsSuch(t *testing.T) {
	var gzipped, zipped, tarred bytes.Buffer
	archive := zip.NewWriter(&zipped)
	_, err := archive.Create("db")
	err = errors.Join(err, archive.Close(), gzip.NewWriter(&gzipped).Close(),
		tar.NewWriter(&tarred).WriteHeader(&tar.Header{Name: "db"}))
	if err != nil {
		t.Fatal(err)
	}
	for want, data := range map[string]*bytes.Buffer{"`gunzip`": &gzipped, "`unzip`": &zipped, "`tar -xf`": &tarred} {
		path := filepath.Join(t.TempDir(), "backup")
		if err := os.WriteFile(path, data.Bytes(), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, skipHash := range []bool{false, true} {
			if _, err := Verify(t.Context(), path, skipHash, nil); !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("want %s, got %v", want, err)
			}
		}
	}
}
