//go:build long

package oldetcd

import (
	"archive/zip"
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"troupe/integration/harness"
)

var programs = flag.String("oldetcd.programs", "", "write testdata with the etcd programs in this `directory`")

// TestRecord writes the fixtures. Without -oldetcd.programs it does nothing.
func TestRecord(t *testing.T) {
	if *programs == "" {
		return
	}
	for name, history := range histories() {
		t.Run(name, func(t *testing.T) {
			c := &oldCluster{t: t, root: t.TempDir()}
			history(c)
			fixture := filepath.Join("testdata", name+".zip")
			c.pack(fixture)
			c.recordExpected(fixture)
			c.pack(fixture)
			t.Logf("etcd 3.7: %s", c.want.Etcd37)
		})
	}
}

// use makes the next start of s run a version of etcd.
func use(t *testing.T, s *harness.Server, version string) {
	t.Setenv("TROUPE_BASELINE_BINARY", filepath.Join(*programs, "etcd-"+version))
	s.UseKind(t, harness.Baseline)
}

// recordExpected records what etcd 3.7 serves from a copy of the directories. The hash is always that of etcd 3.7: if
// it does not serve the directories, it gets the backup.
func (c *oldCluster) recordExpected(fixture string) {
	t := c.t
	root, _ := unpack(t, fixture)
	var members []*harness.Server
	for _, name := range c.want.Names {
		s := newMember(t, root, name)
		use(t, s, "3.7")
		must(t, s.Launch())
		members = append(members, s)
	}
	c.want.Etcd37 = "serves"
	for _, s := range members {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		if !s.Log().Wait(ctx, harness.ReadyMessage) {
			c.want.Etcd37 = "does not serve"
		}
		cancel()
	}
	reader := members[0]
	if c.want.Etcd37 != "serves" {
		t.Log(reader.Log().Ending())
		reader = newMember(t, root, "restored")
		restore(t, harness.Peer(t, "etcdutl"), root, "restored")
		use(t, reader, "3.7")
		reader.Start(t)
	}
	got := readState(t, reader)
	if c.want.State.Hash = got.Hash; c.want.Etcd37 != "serves" {
		got.Members = c.want.State.Members
	}
	if !reflect.DeepEqual(got, c.want.State) {
		t.Errorf("etcd 3.7 serves\n%+v, the old etcd served\n%+v", got, c.want.State)
	}
}

// restore makes a cluster of one from the backup in root.
func restore(t *testing.T, program, root, name string) {
	out := harness.Run(t, harness.Command{Program: program, Args: []string{
		"snapshot", "restore", filepath.Join(root, backupFile), "--data-dir", filepath.Join(root, name), "--name", name,
		"--initial-cluster", name + "=" + peerURL(name), "--initial-advertise-peer-urls", peerURL(name),
	}})
	if out.Code != 0 {
		t.Fatalf("restore: %+v", out)
	}
}

// pack stores the cluster in the form that unpack reads.
func (c *oldCluster) pack(fixture string) {
	t := c.t
	description, err := json.MarshalIndent(c.want, "", "  ")
	must(t, err)
	must(t, os.WriteFile(filepath.Join(c.root, expectedFile), description, 0o600))
	var packed bytes.Buffer
	archive := zip.NewWriter(&packed)
	must(t, filepath.WalkDir(c.root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		data, err := os.ReadFile(path)
		must(t, err)
		_, err = ok(archive.CreateHeader(&zip.FileHeader{
			Name: strings.TrimPrefix(path, c.root+"/"), Method: zip.Deflate, Comment: strconv.Itoa(len(data)),
		}))(t).Write(bytes.TrimRight(data, "\x00"))
		return err
	}))
	must(t, archive.Close())
	must(t, os.WriteFile(fixture, packed.Bytes(), 0o644))
}
