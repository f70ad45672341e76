//go:build compat

package jsongateway

import (
	"testing"

	"troupe/integration/harness"
)

// pair is troupe and etcd, in the same state.
type pair struct{ troupe, etcd *harness.Server }

// start starts a pair with the same further flags.
func start(t *testing.T, args ...string) pair {
	t.Helper()
	p := pair{
		troupe: harness.New(t, harness.Options{Kind: harness.Troupe, Args: args}),
		etcd:   harness.New(t, harness.Options{Kind: harness.Etcd, Args: args}),
	}
	failed := make(chan error, 1)
	go func() { failed <- p.etcd.Run() }()
	p.troupe.Start(t)
	if err := <-failed; err != nil {
		t.Fatal(err)
	}
	return p
}

// servers are both.
func (p pair) servers() []*harness.Server { return []*harness.Server{p.troupe, p.etcd} }

// same sends a request to both and compares the answers.
func (p pair) same(t *testing.T, r request) {
	t.Helper()
	got, want := ask(t, p.troupe, r), ask(t, p.etcd, r)
	if got != want {
		t.Errorf("%s:\ntroupe: %d %s\n%s\netcd:   %d %s\n%s", r, got.status, got.headers, got.body,
			want.status, want.headers, want.body)
	}
}
