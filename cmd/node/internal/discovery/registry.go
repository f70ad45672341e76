package discovery

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

var (
	errSizeNotFound  = errors.New("discovery: size key not found")
	errBadSize       = errors.New("discovery: size key is bad")
	errFull          = errors.New("discovery: cluster is full")
	errDuplicateName = errors.New("discovery: found duplicate name")
)

// registry reads and writes the keys of one token in the discovery service.
type registry struct {
	client  *clientv3.Client
	root    string
	timeout time.Duration // limits each request
}

// registration is one member's entry in the registry.
type registration struct{ key, value string }

func (r registry) membersPrefix() string { return r.root + "/members/" }

func (r registry) size(ctx context.Context) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	key := r.root + "/_config/size"
	reply, err := r.client.Get(ctx, key)
	if err != nil {
		return 0, fmt.Errorf("get %s: %w", key, err)
	}
	if len(reply.Kvs) == 0 {
		return 0, fmt.Errorf("%w: put the number of members at %s in the discovery service", errSizeNotFound, key)
	}
	size, err := strconv.Atoi(string(reply.Kvs[0].Value))
	if err != nil || size <= 0 {
		return 0, fmt.Errorf("%w: %s is %.40q and must be a positive number", errBadSize, key, reply.Kvs[0].Value)
	}
	return size, nil
}

// members returns the oldest registrations, at most size, and the revision of the read. Like etcd, it skips values
// without "=".
func (r registry) members(ctx context.Context, size int) (members []registration, revision int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	reply, err := r.client.Get(ctx, r.membersPrefix(), clientv3.WithPrefix(),
		clientv3.WithSort(clientv3.SortByCreateRevision, clientv3.SortAscend))
	if err != nil {
		return nil, 0, fmt.Errorf("get %s: %w", r.membersPrefix(), err)
	}
	for _, kv := range reply.Kvs {
		if value := string(kv.Value); len(members) < size && strings.Contains(value, "=") {
			members = append(members, registration{string(kv.Key), value})
		}
	}
	return members, reply.Header.GetRevision(), nil
}

func (r registry) register(ctx context.Context, member registration) error {
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	if _, err := r.client.Put(ctx, member.key, member.value); err != nil {
		return fmt.Errorf("put %s: %w", member.key, err)
	}
	return nil
}

// waitForChange blocks until any member's registration changes after the given revision.
func (r registry) waitForChange(ctx context.Context, revision int64) error {
	ctx, cancel := context.WithCancel(clientv3.WithRequireLeader(ctx))
	defer cancel()
	reply, open := <-r.client.Watch(ctx, r.membersPrefix(), clientv3.WithPrefix(), clientv3.WithRev(revision+1))
	if !open {
		return fmt.Errorf("the watch of %s was closed", r.membersPrefix())
	}
	return reply.Err()
}
