//go:build slow

package clustertest

import (
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

func TestDelay_DoesNotAddUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const delay = 50 * time.Millisecond
		sender, from := net.Pipe()
		to, receiver := net.Pipe()
		go copyDelayed(to, from, delay)
		began := time.Now()
		_, first := io.WriteString(sender, "a")
		_, second := io.WriteString(sender, "b")
		if err := errors.Join(first, second, sender.Close()); err != nil {
			t.Fatal(err)
		}
		got, err := io.ReadAll(receiver)
		if took := time.Since(began); string(got) != "ab" || err != nil || took != delay {
			t.Errorf("received %q, %v after %v of virtual time", got, err, took)
		}
	})
}
