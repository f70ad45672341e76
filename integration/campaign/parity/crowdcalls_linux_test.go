//go:build long

package parity

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	protobuf "google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"troupe/proto"
)

// portsPerAddress is how many of a crowd's connections come from one address. Linux has about 28,000 ports for each.
const portsPerAddress = 4000

var rootLogin = &pb.AuthenticateRequest{Name: "root", Password: password}

func putBytes(ctx context.Context, client *grpc.ClientConn, key string, bytes int) error {
	_, err := pb.NewKVClient(client).Put(ctx, putOp(key, bytes).GetRequestPut())
	return err
}

func putOp(key string, bytes int) *pb.RequestOp {
	put := &pb.PutRequest{Key: []byte(key), Value: make([]byte, bytes)}
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}}
}

func (c *crowdRun) connectAndWatch(ctx context.Context, i int) (func() error, error) {
	return watchOnStream(ctx, c.connect(i/portsPerAddress))
}

func (c *crowdRun) watchShared(ctx context.Context, i int) (func() error, error) {
	return watchOnStream(ctx, c.shared[i%len(c.shared)])
}

// watchOnStream opens a stream for one watch, as jetcd does. Its first event completes it.
func watchOnStream(ctx context.Context, client *grpc.ClientConn) (func() error, error) {
	stream, err := pb.NewWatchClient(client).Watch(ctx)
	if err != nil {
		return nil, err
	}
	create := &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte(crowdKey)}}
	_ = stream.Send(&pb.WatchRequest{RequestUnion: create}) // Recv has the reason
	receive := func() error {
		response, err := stream.Recv()
		if response.GetCanceled() {
			return fmt.Errorf("a watch was canceled: %s", response.CancelReason)
		}
		return err
	}
	return receive, receive()
}

// begin sends the header of a call. Completing it sends the request and reads all responses.
func (c *crowdRun) begin(ctx context.Context, i int, method string, request protobuf.Message) (func() error, error) {
	stream, err := c.shared[i%len(c.shared)].NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, method)
	return func() (err error) {
		_ = stream.SendMsg(request) // RecvMsg has the reason
		for err == nil {
			err = stream.RecvMsg(new(emptypb.Empty))
		}
		if errors.Is(err, io.EOF) || errors.Is(err, rpctypes.ErrGRPCAuthNotEnabled) { // clientv3 accepts that too
			return nil
		}
		return err
	}, err
}

func (c *crowdRun) renew(ctx context.Context, i int) (func() error, error) {
	return c.begin(ctx, i, "/etcdserverpb.Lease/LeaseKeepAlive", &pb.LeaseKeepAliveRequest{ID: c.lease})
}

func (c *crowdRun) beginRead(ctx context.Context, i int) (func() error, error) {
	return c.begin(ctx, i, "/etcdserverpb.KV/Range", &pb.RangeRequest{Key: []byte(crowdKey)})
}

func (c *crowdRun) beginDownload(ctx context.Context, i int) (func() error, error) {
	return c.begin(ctx, i, "/etcdserverpb.KV/Range", &pb.RangeRequest{Key: []byte(largeKey)})
}

func (c *crowdRun) beginWrite(ctx context.Context, i int) (func() error, error) {
	return c.begin(ctx, i, "/etcdserverpb.KV/Put", &pb.PutRequest{Key: []byte(crowdKey)})
}

// beginUpload puts its value into the branch that is not taken, so that only the WAL has to hold it.
func (c *crowdRun) beginUpload(ctx context.Context, i int) (func() error, error) {
	return c.begin(ctx, i, "/etcdserverpb.KV/Txn", &pb.TxnRequest{Failure: []*pb.RequestOp{putOp(largeKey, largeBytes)}})
}

func (c *crowdRun) beginLock(ctx context.Context, i int) (func() error, error) {
	lease, err := pb.NewLeaseClient(c.shared[0]).LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: 3600})
	if err != nil {
		return nil, err
	}
	lock := &proto.LockRequest{Name: fmt.Append(nil, "crowd/", i), Lease: lease.ID}
	return c.begin(ctx, i, "/v3lockpb.Lock/Lock", lock)
}

func (c *crowdRun) beginLogin(ctx context.Context, i int) (func() error, error) {
	return c.begin(ctx, i, "/etcdserverpb.Auth/Authenticate", rootLogin)
}

// beginOperatorCall lists the members, apart from 8 snapshots, 100 hashes and 70 defragmentations.
func (c *crowdRun) beginOperatorCall(ctx context.Context, i int) (func() error, error) {
	method := "Cluster/MemberList"
	switch {
	case i < 8:
		method = "Maintenance/Snapshot"
	case i < 108:
		method = "Maintenance/HashKV"
	case i < 178:
		method = "Maintenance/Defragment"
	}
	return c.begin(ctx, i, "/etcdserverpb."+method, new(emptypb.Empty))
}

// newJSONClient returns a client that opens a connection for each running request, unless it speaks HTTP/2.
func newJSONClient(config *tls.Config, http2 bool) *http.Client {
	var dialed atomic.Int64
	return &http.Client{Transport: &http.Transport{TLSClientConfig: config.Clone(), ForceAttemptHTTP2: http2,
		DialContext: func(ctx context.Context, _, to string) (net.Conn, error) {
			return dialFrom(ctx, int(dialed.Add(1))/portsPerAddress, to)
		}}}
}

// watchJSON opens a watch as APISIX does. Its first event completes it.
func (c *crowdRun) watchJSON(ctx context.Context, i int) (func() error, error) {
	body := fmt.Sprintf(`{"create_request":{"key":%q}}`, base64.StdEncoding.EncodeToString([]byte(crowdKey)))
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, c.url.String()+"/v3/watch", strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	if c.token != "" {
		request.Header.Set("Authorization", c.token)
	}
	response, err := c.json[i%len(c.json)].Do(request) //nolint:bodyclose // the watch stays open until ctx ends
	if err != nil {
		return nil, err
	}
	lines := bufio.NewReaderSize(response.Body, 512)
	expect := func(field string) error {
		line, err := lines.ReadString('\n')
		if strings.Contains(line, field) {
			return nil
		}
		_ = response.Body.Close()
		if line == "" {
			return err
		}
		return fmt.Errorf("HTTP %d: %s", response.StatusCode, strings.TrimSpace(line))
	}
	return func() error { return expect(`"events"`) }, expect(`"created"`)
}

// probe asks for /livez twice on one connection. The first 300 use the metrics port.
func (c *crowdRun) probe(ctx context.Context, i int) (func() error, error) {
	base := c.url.String()
	if i < 300 {
		base = metricsURL(base)
	}
	get, err := c.dialPage(ctx, i, base+"/livez")
	if err != nil {
		return nil, err
	}
	return get, get()
}

// connectSilently sends nothing until it is completed, like a pool that connects in advance.
func (c *crowdRun) connectSilently(ctx context.Context, i int) (func() error, error) {
	return c.dialPage(ctx, i, c.url.String()+"/version")
}

// dialPage opens a TCP connection, and returns a function that gets a page on it.
func (c *crowdRun) dialPage(ctx context.Context, i int, url string) (get func() error, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	conn, err := dialFrom(ctx, i/portsPerAddress, request.Host)
	if err != nil {
		return nil, err
	}
	if c.tls != nil {
		config := c.tls.Clone()
		config.ServerName = c.url.Hostname()
		conn = tls.Client(conn, config)
	}
	deadline, _ := ctx.Deadline()
	return func() error {
		_ = request.Write(conn) // then the read fails too
		response, err := http.ReadResponse(bufio.NewReader(conn), request)
		if err != nil {
			return fmt.Errorf("%s: %w", url, err)
		}
		if response.StatusCode != http.StatusOK {
			err = fmt.Errorf("%s: %s", url, response.Status)
		}
		return errors.Join(err, response.Body.Close())
	}, conn.SetDeadline(deadline)
}
