package embedded_test

import (
	"context"
	"errors"
	"fmt"
	"sync"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"troupe/cmd/embedded"
)

// A leader pauses until it has lost its lease. When it goes on, the resource refuses its write.
func Example_fencing() {
	withCluster(func(ctx context.Context, _ *embedded.Cluster, client *clientv3.Client) error {
		var shared ledger
		a, tokenOfA, err := lead(ctx, client, "a")
		if err != nil {
			return err
		}
		fmt.Println("a:", shared.write(tokenOfA, "first"))

		if err := a.Close(); err != nil { // ends the lease, as a long pause would
			return err
		}
		b, tokenOfB, err := lead(ctx, client, "b")
		if err != nil {
			return err
		}
		fmt.Println("b:", shared.write(tokenOfB, "second"))
		fmt.Println("a:", shared.write(tokenOfA, "late"))
		fmt.Println(shared.lines)
		return b.Close()
	})
	// Output:
	// a: <nil>
	// b: <nil>
	// a: a newer leader has written
	// [first second]
}

// lead waits until this candidate leads. Stop working when the session is Done, and Close it to resign.
func lead(ctx context.Context, client *clientv3.Client, name string) (_ *concurrency.Session, token int64, _ error) {
	session, err := newSession(ctx, client)
	if err != nil {
		return nil, 0, err
	}
	election := concurrency.NewElection(session, "/leaders/billing")
	if err = election.Campaign(ctx, name); err == nil {
		err = election.Proclaim(ctx, name) // fails if the lease has ended during the wait
	}
	if err != nil {
		return nil, 0, errors.Join(err, session.Close())
	}
	return session, election.Rev(), nil
}

// ledger stands for a resource outside troupe, such as a database.
type ledger struct {
	mu      sync.Mutex
	highest int64
	lines   []string
}

func (l *ledger) write(token int64, line string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if token < l.highest {
		return errors.New("a newer leader has written")
	}
	l.highest = token
	l.lines = append(l.lines, line)
	return nil
}
