package keyfile

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Each YAML file is an export by a release. The JSON file beside it has the keys and values that the cluster held.
func TestParse_ReadsTheExportOfEachRelease(t *testing.T) {
	exports, err := filepath.Glob("testdata/*.yaml")
	if err != nil || len(exports) == 0 {
		t.Fatalf("no exports: %v", err)
	}
	for _, export := range exports {
		t.Run(filepath.Base(export), func(t *testing.T) {
			const prefix = "/config/"
			var stored []struct{ Key, Value []byte }
			if err := json.Unmarshal(readFile(t, strings.TrimSuffix(export, ".yaml")+".json"), &stored); err != nil {
				t.Fatal(err)
			}
			want := map[string]string{}
			for _, kv := range stored {
				want[strings.TrimPrefix(string(kv.Key), prefix)] = string(kv.Value)
			}
			expect(t, string(readFile(t, export)), prefix, want)
		})
	}
}

func readFile(t *testing.T, path string) []byte {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return data
}
