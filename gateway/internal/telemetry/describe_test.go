package telemetry

import (
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	protobuf "google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"troupe/proto"
)

const txnOpsDefault = 128

func TestDescribe_NoValueAndNoLongText(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		op := drawOp(t, 3)
		var in protobuf.Message
		switch r := op.Request.(type) {
		case *pb.RequestOp_RequestPut:
			in = r.RequestPut
		case *pb.RequestOp_RequestRange:
			in = r.RequestRange
		case *pb.RequestOp_RequestDeleteRange:
			in = r.RequestDeleteRange
		case *pb.RequestOp_RequestTxn:
			in = r.RequestTxn
		}
		content := describe(in).content
		if strings.Contains(content, marker) {
			t.Fatalf("a value is in the text: %s", content)
		}
		if len(content) > 64<<10 {
			t.Fatalf("%d bytes", len(content))
		}
	})
	for _, in := range []protobuf.Message{
		&pb.AuthenticateRequest{Name: marker, Password: marker}, &pb.AuthUserAddRequest{Name: marker, Password: marker},
		&pb.AuthUserChangePasswordRequest{Name: marker, Password: marker},
	} {
		if content := describe(in).content; content != "" {
			t.Errorf("%T is described as %s", in, content)
		}
	}
}

func TestDescribe_PlacesInALine(t *testing.T) {
	name := []byte(strings.Repeat("n", 4096))
	cut := `name:"` + strings.Repeat("n", loggedKeyBytesMax) + `"...`
	for in, want := range map[protobuf.Message]string{
		&proto.LockRequest{Name: []byte("l"), Lease: 7}:                   `name:"l" lease:7`,
		&proto.CampaignRequest{Name: []byte("e"), Value: []byte("value")}: `name:"e" value_size:5`,
		&proto.LockRequest{Name: name}:                                    cut,
	} {
		if got := describe(in).content; got != want {
			t.Errorf("%T is described as %s, want %s", in, got, want)
		}
	}
}

func TestDescribe_LargestTransactionIsShort(t *testing.T) {
	key := []byte(strings.Repeat("\xff", 4096))
	var txn *pb.TxnRequest
	for range 5 {
		next := &pb.TxnRequest{}
		for range txnOpsDefault {
			next.Compare = append(next.Compare, &pb.Compare{Key: key, RangeEnd: key})
			op := &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: key}}}
			if txn != nil {
				op = &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: txn}}
			}
			next.Success, next.Failure = append(next.Success, op), append(next.Failure, op)
		}
		txn = next
	}
	if n := len(describe(txn).content); n > 64<<10 {
		t.Errorf("%d bytes", n)
	}
}

const marker = "MARKER"

// drawOp draws one operation whose values are markers.
func drawOp(t *rapid.T, depth int) *pb.RequestOp {
	key := rapid.SliceOfN(rapid.ByteRange(0, 64), 0, 300).Draw(t, "key") // without letters
	switch rapid.IntRange(0, 2+min(1, depth)).Draw(t, "kind") {
	case 0:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: key,
			Value: []byte(marker)}}}
	case 1:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: key, RangeEnd: key,
			Limit: rapid.Int64().Draw(t, "limit")}}}
	case 2:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{
			RequestDeleteRange: &pb.DeleteRangeRequest{Key: key, RangeEnd: key}}}
	}
	return &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: drawTxn(t, depth-1)}}
}

func drawTxn(t *rapid.T, depth int) *pb.TxnRequest {
	r := &pb.TxnRequest{}
	for range rapid.IntRange(0, 8).Draw(t, "compares") {
		r.Compare = append(r.Compare, &pb.Compare{Key: []byte{1}, Target: pb.Compare_VALUE,
			TargetUnion: &pb.Compare_Value{Value: []byte(marker)}})
	}
	for range rapid.IntRange(0, 8).Draw(t, "operations") {
		r.Success = append(r.Success, drawOp(t, depth))
		r.Failure = append(r.Failure, drawOp(t, depth))
	}
	return r
}
