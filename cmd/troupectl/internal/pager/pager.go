// Package pager reads a range of keys in pages of up to a few megabytes. Unless Range.Unpinned is set, all pages are
// read at the same revision.
//
// A caller may stop at any key. To resume, it creates a new Pager whose Range has the first Pager's Revision, and whose
// Key is After(k), where k is the last key that the caller has handled.
package pager

import (
	"context"
	"errors"
	"iter"
	"math"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"troupe/cmd/troupectl/internal/cli"
)

// These constants control the size of a page. Pages should be large, because etcd counts all remaining keys for each
// page.
//
// A request can limit only the number of keys, and not the bytes. So the Pager estimates from the previous page how
// many keys make pageBytesWanted. If the values suddenly get larger and a page exceeds pageBytesMax, the page is
// dropped unread and requested again with fewer keys.
const (
	firstPageKeys   = 16
	pageKeysMax     = 10_000
	pageBytesWanted = 2 << 20
	pageBytesMax    = 8 << 20
	// pageShrinkage is the factor by which the number of keys in a page is reduced after a failure.
	pageShrinkage = 8
	// modestPageKeys is the page size up to which a timeout is blamed on the member, and returned as an error. A larger
	// page that times out is requested again with fewer keys.
	modestPageKeys = 1000
)

// Source is the connection that a Pager reads from, together with the limits for its requests.
type Source struct {
	KV               pb.KVClient
	ResponseBytesMax int
	// Timeout limits each request, unless it is 0.
	Timeout time.Duration
}

// From returns a Source that behaves like the client's own Get within --command-timeout.
func From(e *cli.Env, client *clientv3.Client) Source {
	return Source{
		KV: waitingKV{clientv3.RetryKVClient(client)}, ResponseBytesMax: e.ResponseBytesMax(), Timeout: e.CommandTimeout(),
	}
}

// waitingKV waits for a connection, so that a long read survives a member's restart.
type waitingKV struct{ pb.KVClient }

func (w waitingKV) Range(ctx context.Context, r *pb.RangeRequest, o ...grpc.CallOption) (*pb.RangeResponse, error) {
	return w.KVClient.Range(ctx, r, append(o, grpc.WaitForReady(true))...)
}

// Range describes what to read. Key and End mean the same as in a RangeRequest.
type Range struct {
	Key, End []byte
	// Revision is the revision at which all pages are read. 0 means the revision at which the first page is served.
	Revision int64
	// Unpinned changes the meaning of Revision 0, so that each page is read at the then current revision. A compaction
	// cannot make such a read fail.
	Unpinned bool
	KeysOnly bool
	// Serializable reads need no quorum, and may be stale.
	Serializable bool
}

// Prefix returns the range of the keys that begin with a prefix, which may be empty.
func Prefix(prefix string) Range {
	if prefix == "" {
		return Range{Key: []byte{0}, End: []byte{0}}
	}
	return Range{Key: []byte(prefix), End: []byte(clientv3.GetPrefixRangeEnd(prefix))}
}

// After returns the lowest key that sorts after a key.
func After(key []byte) []byte { return slices.Concat(key, []byte{0}) }

// Pager reads one range page by page, in the order of its keys. It keeps no page in memory.
type Pager struct {
	source Source
	rest   Range
	limit  int64
	total  int64
	done   bool
	// fastest is the shortest time that a page has taken.
	fastest time.Duration
}

// New returns a Pager that has not read anything yet.
func New(source Source, keys Range) *Pager {
	return &Pager{source: source, rest: keys, limit: firstPageKeys, fastest: math.MaxInt64}
}

// Done reports whether the last page has been read.
func (p *Pager) Done() bool { return p.done }

// Revision returns the revision of the pages, once one has been read.
func (p *Pager) Revision() int64 { return p.rest.Revision }

// Total returns the number of keys in the range, once a page has been read.
func (p *Pager) Total() int64 { return p.total }

// All returns an iterator over the remaining pairs. After an error, it yields that error with a nil pair, and ends. If
// the caller leaves the loop early, the rest of the current page is lost.
func (p *Pager) All(ctx context.Context) iter.Seq2[*mvccpb.KeyValue, error] {
	return func(yield func(*mvccpb.KeyValue, error) bool) {
		for !p.done {
			page, err := p.Next(ctx)
			if err != nil {
				yield(nil, err)
				return
			}
			for _, pair := range page.Kvs {
				if !yield(pair, nil) {
					return
				}
			}
		}
	}
}

// Next reads the next page. It must not be called once Done is true. It returns clientv3's errors, such as
// rpctypes.ErrCompacted. After an error, the next call asks for fewer keys, because the page may have been too large
// for a slow link.
func (p *Pager) Next(ctx context.Context) (*pb.RangeResponse, error) {
	for {
		began := time.Now()
		page, err := p.request(ctx)
		if err == nil {
			p.advance(page, time.Since(began))
			return page, nil
		}
		late := errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil
		again := p.limit > 1 && TooLarge(err) || p.limit > modestPageKeys && late
		p.limit = max(p.limit/pageShrinkage, 1)
		if !again {
			return nil, err
		}
	}
}

func (p *Pager) request(ctx context.Context) (*pb.RangeResponse, error) {
	if p.source.Timeout != 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, p.source.Timeout)
		defer cancel()
	}
	bytesMax := p.source.ResponseBytesMax
	if p.limit > 1 {
		bytesMax = min(bytesMax, pageBytesMax)
	}
	page, err := p.source.KV.Range(ctx, &pb.RangeRequest{
		Key: p.rest.Key, RangeEnd: p.rest.End, Revision: p.rest.Revision, KeysOnly: p.rest.KeysOnly, Limit: p.limit,
		Serializable: p.rest.Serializable,
	}, grpc.MaxCallRecvMsgSize(bytesMax))
	return page, clientv3.ContextError(ctx, err)
}

func (p *Pager) advance(page *pb.RangeResponse, took time.Duration) {
	if p.rest.Revision == 0 && !p.rest.Unpinned {
		p.rest.Revision = page.Header.GetRevision()
	}
	p.total = max(p.total, page.Count)
	keys := int64(len(page.Kvs))
	if !page.More || keys == 0 {
		p.done = true
		return
	}
	fitting := keys * pageBytesWanted / int64(proto.Size(page))
	p.fastest = min(p.fastest, took)
	most := 2 * keys
	if p.slow(took) {
		most = keys
	}
	p.limit = max(1, min(fitting, most, pageKeysMax))
	p.rest.Key = After(page.Kvs[keys-1].Key)
}

// slow reports whether a page of twice the size might exceed the timeout, given that the last page took the time took.
// It subtracts the time of the fastest page so far, because that part does not depend on the page size. For example, if
// etcd needs 2 s to count the keys for each page, smaller pages only make the whole read slower.
func (p *Pager) slow(took time.Duration) bool {
	return p.source.Timeout != 0 && took-p.fastest > (p.source.Timeout-p.fastest)/4
}

// sizeRefusals are parts of the error texts that mean that a request or a response was too large. The errors are
// matched as text, because there are no error values for gRPC's limits and for a member's memory limit.
//
// The words "too large" alone would match too much. They also appear in the error for a lease's TTL, and in the HTTP/2
// error from a connection to a server that is not a member.
var sizeRefusals = []string{
	"etcdserver: request is too large",
	"etcdserver: too many operations",
	"too large for this member",
	"larger than max",
}

// TooLarge reports whether a read or a write has failed because the request or its response was too large, so that a
// smaller request could succeed.
func TooLarge(err error) bool {
	return err != nil && slices.ContainsFunc(sizeRefusals, func(s string) bool { return strings.Contains(err.Error(), s) })
}
