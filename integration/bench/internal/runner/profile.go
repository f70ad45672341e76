package runner

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"troupe/integration/bench/internal/rpc"
)

// ProfileSeconds is how long a CPU profile is at most; it covers the interesting part of every scenario.
const ProfileSeconds = 10

// PprofFlag makes both servers offer profiles.
const PprofFlag = "--enable-pprof"

// heapDelay is when the heap profile is taken: in the middle of it all.
const heapDelay = 2 * time.Second

// Profile takes a CPU profile of the server from now on, and a heap profile in between, if profiles are wanted. The
// function that it gives waits for both, so it is called after the last figure that the wait could spoil.
func (t *Trial) Profile(name string) (finish func()) {
	if t.Profiles == "" {
		return func() {}
	}
	var group sync.WaitGroup
	group.Go(func() { t.fetchProfile(fmt.Sprintf("profile?seconds=%d", ProfileSeconds), "cpu-"+name) })
	group.Go(func() {
		<-time.After(heapDelay)
		t.Heap(name)
	})
	return group.Wait
}

// Heap takes a heap profile now, if profiles are wanted.
func (t *Trial) Heap(name string) {
	if t.Profiles != "" {
		t.fetchProfile("heap", "heap-"+name)
	}
}

// fetchProfile tells the person at the terminal when it fails: a scenario does not depend on it.
func (t *Trial) fetchProfile(query, name string) {
	path := filepath.Join(t.Profiles, name+".pprof")
	data, err := rpc.Fetch(context.Background(), t.Server.HTTPClient(), t.Server.HTTPURL()+"/debug/pprof/"+query)
	if err == nil {
		err = errors.Join(os.MkdirAll(t.Profiles, 0o755), os.WriteFile(path, data, 0o644))
	}
	if err != nil {
		t.Note("profile %s: %v", path, err)
	}
}
