package cgroup

import (
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"
)

func TestParentInVersion2_IsTheNearestThatKeepsTheLimit(t *testing.T) {
	files := fstest.MapFS{
		"user/session/memory.max": {Data: []byte("max\n")},
		"user/limited/memory.max": {Data: []byte("1048576\n")},
		"user/cpu.max":            {Data: []byte("max 100000\n")},
	}
	enabled := map[string]string{"": "cpu memory", "user/": "cpuset memory", "user/session/": "", "user/limited/": ""}
	for dir, controllers := range enabled {
		files[dir+"cgroup.controllers"] = &fstest.MapFile{}
		files[dir+"cgroup.subtree_control"] = &fstest.MapFile{Data: []byte(controllers + "\n")}
	}
	root := t.TempDir()
	if err := os.CopyFS(root, files); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ own, controller, want string }{
		{".", "memory", root},
		{"user/session", "memory", filepath.Join(root, "user")},
		{"user/session", "cpu", root},
		{"user/limited", "memory", ""},
		{"user/session", "io", ""},
	} {
		got, err := parentInVersion2(filepath.Join(root, c.own), c.controller)
		if got != c.want || (err != nil) != (c.want == "") {
			t.Errorf("%s from %s: got %q, %v; want %q", c.controller, c.own, got, err, c.want)
		}
	}
}
