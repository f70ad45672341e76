package pipeline

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

// The keys of a Full lie in [FullPrefix, FullEnd).
const (
	FullPrefix = "/registry/leases/"
	FullEnd    = "/registry/leases0"
)

// kube-apiserver, too, keeps many calls in flight on few connections.
const fullConnections, fullCallers = 6, 256

// Full has enough connections and callers to make the server the limit.
type Full []*Conn

// DialFull connects as Dial does, and writes every caller's key about four times.
func DialFull(ctx context.Context, endpoint string, secure *tls.Config) (Full, error) {
	var f Full
	for i := range fullConnections {
		conn, err := Dial(ctx, endpoint, secure, fmt.Sprint(FullPrefix, i), fullCallers)
		if err != nil {
			f.Close()
			return nil, err
		}
		f = append(f, conn)
	}
	if _, err := f.Run(ctx, Put, 4*fullConnections*fullCallers); err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// Run spreads so many calls over the connections, and returns their latencies.
func (f Full) Run(ctx context.Context, load Load, calls int) ([]time.Duration, error) {
	took := make([][]time.Duration, len(f))
	errs := make([]error, len(f))
	var all sync.WaitGroup
	for i, conn := range f {
		share := (calls + i) / len(f) // the shares add up to calls
		all.Go(func() { took[i], errs[i] = conn.Run(ctx, load, share) })
	}
	all.Wait()
	return slices.Concat(took...), errors.Join(errs...)
}

// Close closes every connection.
func (f Full) Close() {
	for _, conn := range f {
		conn.Close()
	}
}
