//go:build slow

package quota

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"troupe/integration/harness"
)

// limit is for one condition or one request on a slow, busy machine.
const limit = 30 * time.Second

// side is one of the two servers that are compared.
type side struct {
	t      *testing.T
	server *harness.Server
	conn   *grpc.ClientConn
	member uint64
}

func newSide(t *testing.T, kind harness.Kind, args ...string) *side {
	t.Helper()
	return sideOf(t, harness.Start(t, harness.Options{Kind: kind, Args: args}))
}

func sideOf(t *testing.T, s *harness.Server) *side {
	t.Helper()
	conn := s.Conn(t)
	r, err := pb.NewMaintenanceClient(conn).Status(harness.Context(t, limit), &pb.StatusRequest{})
	if err != nil {
		t.Fatalf("status of %s: %v", s.Kind, err)
	}
	return &side{t: t, server: s, conn: conn, member: r.Header.MemberId}
}

// text is an answer or an error as one line, in which nothing differs between two servers that agree: no ids, no term
// and no sizes.
func (s *side) text(response proto.Message, err error) string {
	if err != nil {
		return fmt.Sprintf("%v: %s", status.Code(err), s.named(status.Convert(err).Message()))
	}
	response = proto.Clone(response)
	m := response.ProtoReflect()
	for _, name := range []protoreflect.Name{"raftIndex", "raftAppliedIndex", "raftTerm", "dbSize", "dbSizeInUse"} {
		if f := m.Descriptor().Fields().ByName(name); f != nil {
			m.Clear(f)
		}
	}
	switch r := response.(type) { // etcd lists alarms in any order
	case *pb.AlarmResponse:
		slices.SortFunc(r.Alarms, func(a, b *pb.AlarmMember) int {
			return cmp.Or(cmp.Compare(a.Alarm, b.Alarm), cmp.Compare(s.own(a.MemberID), s.own(b.MemberID)))
		})
	case *pb.StatusResponse:
		for i := range r.Errors {
			r.Errors[i] = s.named(spaces.ReplaceAllString(r.Errors[i], " "))
		}
		slices.Sort(r.Errors)
	}
	if f := m.Descriptor().Fields().ByName("header"); f != nil && m.Has(f) {
		header := m.Mutable(f).Message()
		for _, name := range []protoreflect.Name{"cluster_id", "member_id", "raft_term"} {
			header.Clear(header.Descriptor().Fields().ByName(name))
		}
	}
	return "OK: " + s.named(spaces.ReplaceAllString(prototext.MarshalOptions{}.Format(response), " "))
}

// spaces are what prototext varies on purpose.
var spaces = regexp.MustCompile(` +`)

// own is an id by which the member itself comes last.
func (s *side) own(id uint64) uint64 {
	if id == s.member {
		return math.MaxUint64
	}
	return id - 1
}

// named replaces the server's own names.
func (s *side) named(text string) string {
	return strings.NewReplacer(strconv.FormatUint(s.member, 10), "<member>", strconv.FormatUint(s.member, 16), "<member>",
		s.server.Endpoint(), "<address>").Replace(text)
}

// alarm changes or lists alarms; member 0 is the server itself.
func (s *side) alarm(ctx context.Context, action pb.AlarmRequest_AlarmAction, kind pb.AlarmType, member uint64) string {
	if member == 0 {
		member = s.member
	}
	r, err := pb.NewMaintenanceClient(s.conn).Alarm(ctx, &pb.AlarmRequest{Action: action, Alarm: kind, MemberID: member})
	if err != nil {
		s.t.Errorf("%v %v on %s: %v", action, kind, s.server.Kind, err)
	}
	return s.text(r, err)
}

// checkHealth makes the calls of etcdctl endpoint health, and returns the alarms.
func (s *side) checkHealth(ctx context.Context) string {
	if _, err := pb.NewKVClient(s.conn).Range(ctx, &pb.RangeRequest{Key: []byte("health")}); err != nil {
		s.t.Errorf("a linearizable read on %s: %v", s.server.Kind, err)
	}
	return s.alarms(ctx)
}

func (s *side) fetch(t *testing.T, path string) (status int, body string) {
	t.Helper()
	request, err := http.NewRequestWithContext(harness.Context(t, limit), http.MethodGet, s.server.URL+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	r, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatalf("GET %s: %v", path, err)
	}
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	if err != nil {
		t.Fatalf("GET %s: %v", path, err)
	}
	return r.StatusCode, string(text)
}

const (
	raise = pb.AlarmRequest_ACTIVATE
	clear = pb.AlarmRequest_DEACTIVATE
	list  = pb.AlarmRequest_GET
	// foreign is the id of no member.
	foreign = 5
)
