package cli

import (
	"fmt"
	"io"
	"strconv"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// Fields writes the lines of -w fields, such as `"Revision" : 7`.
type Fields struct {
	out io.Writer
	hex bool
}

// Word writes a value without quotes.
func (f Fields) Word(name, value string) { fmt.Fprintf(f.out, "%q : %s\n", name, Text(value)) }

// Quoted writes any number of values on one line, each in quotes.
func (f Fields) Quoted(name string, values ...string) {
	fmt.Fprintf(f.out, "%q :", name)
	for _, value := range values {
		fmt.Fprintf(f.out, " %q", value)
	}
	fmt.Fprintln(f.out)
}

// Int writes a signed number.
func (f Fields) Int(name string, value int64) { f.Word(name, strconv.FormatInt(value, 10)) }

// Uint writes an unsigned number.
func (f Fields) Uint(name string, value uint64) { f.Word(name, strconv.FormatUint(value, 10)) }

// Bool writes true or false.
func (f Fields) Bool(name string, value bool) { f.Word(name, strconv.FormatBool(value)) }

// ID writes the ID of a member or a cluster.
func (f Fields) ID(name string, id uint64) {
	if f.hex {
		f.Word(name, strconv.FormatUint(id, 16))
	} else {
		f.Uint(name, id)
	}
}

// Lease writes the ID of a lease.
func (f Fields) Lease(name string, id clientv3.LeaseID) {
	if f.hex {
		f.Word(name, fmt.Sprintf("%016x", id))
	} else {
		f.Int(name, int64(id))
	}
}

// Header writes a response's header.
func (f Fields) Header(h *pb.ResponseHeader) {
	f.ID("ClusterID", h.GetClusterId())
	f.ID("MemberID", h.GetMemberId())
	if h.GetRevision() > 0 {
		f.Int("Revision", h.GetRevision())
	}
	f.Uint("RaftTerm", h.GetRaftTerm())
}

// EndItem ends an element of a list.
func (f Fields) EndItem() { fmt.Fprintln(f.out) }
