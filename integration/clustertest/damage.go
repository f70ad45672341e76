package clustertest

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/harness"
)

// DamageValue changes a byte of each copy of a text in the running member's database, and makes the member read it.
// The member no longer counts as live, and may exit at any time.
func (m *Member) DamageValue(t testing.TB, text []byte) {
	t.Helper()
	m.ExpectWithdrawal(t)
	// A hash waits for the running commit and then for its own, which on a slow disk outlasts an attempt.
	ctx := harness.Context(t, Timeout)
	Retry(t, m.Name+" finds the damage", func(context.Context) error {
		if m.FoundDamage() {
			return nil
		}
		if err := changeText(filepath.Join(m.Dir, "member/snap/db"), text); err != nil {
			return err
		}
		_, err := m.API.Hash(ctx, &pb.HashRequest{}) // it commits, and reads the whole database
		return errors.Join(errors.New("it has not reported any"), err)
	})
}

// DamageValueUnnoticed is DamageValue, except that the member finds the damage only when it next reads the text.
func (m *Member) DamageValueUnnoticed(t testing.TB, text []byte) {
	t.Helper()
	m.ExpectWithdrawal(t)
	if err := changeText(filepath.Join(m.Dir, "member/snap/db"), text); err != nil {
		t.Fatalf("damage %s: %v", m, err)
	}
}

// FoundDamage reports whether the member's last process has given up its database, and stayed in raft.
func (m *Member) FoundDamage() bool { return m.Log().Contains("keeps voting") }

func changeText(path string, text []byte) error {
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	content, err := io.ReadAll(file)
	for at := 0; err == nil; at++ {
		next := bytes.Index(content[at:], text)
		if next < 0 {
			break
		}
		at += next
		_, err = file.WriteAt([]byte{'!'}, int64(at))
	}
	return err
}
