package lockqueue

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"troupe/authactor"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/storeactor"
)

var errorNames = map[string]error{
	"timeout": raftactor.ErrTimeout, "dropped": raftactor.ErrNeverProposed, "stopped": raftactor.ErrStopped,
	"overload": raftactor.ErrTooManyRequests, "no-space": storeactor.ErrNoSpace,
	"no-lease": storeactor.ErrLeaseNotFound, "denied": authactor.ErrPermissionDenied,
}

// TestCall_Transcripts runs testdata/*.txt on the name "l". "lock" and "campaign" begin a call. "then" and "else" give
// it the result of a transaction, "ok" that of another step, and "error" a failure. Each prints the next steps.
//
// The lines of a result are the keys that its operations have read: "-" for none, or the key, its create revision, its
// version, its mod revision and its value. The caller has left from the first command with "left" on.
func TestCall_Transcripts(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		datadriven.RunTest(t, path, new(script).run)
	})
}

type script struct {
	call *Call
	left error
}

func (s *script) run(t *testing.T, d *datadriven.TestData) string {
	var r Result
	var value string
	header := &pb.ResponseHeader{}
	d.MaybeScanArgs(t, "lease", &r.Lease)
	d.MaybeScanArgs(t, "value", &value)
	d.MaybeScanArgs(t, "revision", &header.Revision)
	switch d.Cmd {
	case "lock":
		*s = script{call: Lock(&proto.LockRequest{Name: []byte("l"), Lease: r.Lease})}
	case "campaign":
		*s = script{call: Campaign(&proto.CampaignRequest{Name: []byte("l"), Lease: r.Lease, Value: []byte(value)})}
	case "then", "else":
		r.Txn = &pb.TxnResponse{Header: header, Succeeded: d.Cmd == "then", Responses: parseReads(d.Input)}
	case "error":
		r.Err = errorNames[d.CmdArgs[0].Key]
	case "ok":
	default:
		t.Fatalf("unknown command %q", d.Cmd)
	}
	if d.HasArg("left") {
		s.left = context.Canceled
	}
	r.Left = s.left
	step := s.call.Next(r)
	out := describe(step)
	if step.Action == Respond {
		out += "\n" + describe(s.call.Next(Result{Left: s.left}))
	}
	return out
}

func parseReads(input string) (ops []*pb.ResponseOp) {
	for line := range strings.Lines(input) {
		kv, read := &mvccpb.KeyValue{}, &pb.RangeResponse{}
		// The fields at the end of a line may be left out.
		if n, _ := fmt.Sscan(line, &kv.Key, &kv.CreateRevision, &kv.Version, &kv.ModRevision, &kv.Value); n > 1 {
			read.Kvs = []*mvccpb.KeyValue{kv}
		}
		ops = append(ops, &pb.ResponseOp{Response: &pb.ResponseOp_ResponseRange{ResponseRange: read}})
	}
	return ops
}

func describe(step Step) string {
	out := string(step.Action)
	if step.Delay > 0 {
		out += fmt.Sprint(" after ", step.Delay)
	}
	if step.Action == Withdraw && !step.Permitted {
		out += ", never as root"
	}
	for _, w := range step.Watches {
		out += fmt.Sprintf(" %s from %d", w.Key, w.StartRevision)
	}
	switch leader := step.Owner.GetLeader(); {
	case step.Txn != nil:
		return out + ": " + describeTxn(step.Txn)
	case step.Lease != 0:
		return fmt.Sprint(out, " ", step.Lease)
	case step.Err != nil:
		return fmt.Sprint(out, ": ", step.Err)
	case leader != nil:
		return fmt.Sprintf("%s: %s, created at %d, revision %d", out, leader.Key, leader.Rev, step.Owner.Header.Revision)
	}
	return out
}

func describeTxn(txn *pb.TxnRequest) string {
	if len(txn.Compare) == 0 {
		return describeOps(txn.Success)
	}
	var conditions []string
	for _, c := range txn.Compare {
		relation := map[pb.Compare_CompareResult]string{pb.Compare_EQUAL: "=", pb.Compare_GREATER: ">"}[c.Result]
		conditions = append(conditions, fmt.Sprintf("%s(%s)%s%d", strings.ToLower(c.Target.String()), c.Key, relation,
			c.GetCreateRevision()+c.GetVersion()+c.GetModRevision()))
	}
	out := fmt.Sprintf("if %s {%s}", strings.Join(conditions, " and "), describeOps(txn.Success))
	if len(txn.Failure) > 0 {
		out += fmt.Sprintf(" else {%s}", describeOps(txn.Failure))
	}
	return out
}

func describeOps(ops []*pb.RequestOp) string {
	var texts []string
	for _, op := range ops {
		texts = append(texts, describeOp(op))
	}
	return strings.Join(texts, "; ")
}

func describeOp(op *pb.RequestOp) string {
	switch put, get := op.GetRequestPut(), op.GetRequestRange(); {
	case op.GetRequestTxn() != nil:
		return describeTxn(op.GetRequestTxn())
	case op.GetRequestDeleteRange() != nil:
		return "delete"
	case put.GetIgnoreValue() && put.GetIgnoreLease():
		return "put unchanged"
	case put != nil:
		return fmt.Sprintf("put %q with lease %d", put.Value, put.Lease)
	case len(get.RangeEnd) == 0:
		return fmt.Sprintf("get %s", get.Key)
	case get.SortOrder == pb.RangeRequest_ASCEND:
		return "get first"
	case get.MaxCreateRevision != 0:
		return fmt.Sprintf("get last up to %d", get.MaxCreateRevision)
	}
	return "get last"
}
