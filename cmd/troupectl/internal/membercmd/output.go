package membercmd

import (
	"fmt"
	"io"
	"strconv"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/protobuf/proto"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/memberlist"
)

// response is what the responses of the Cluster service have in common.
type response interface {
	proto.Message
	GetHeader() *pb.ResponseHeader
	GetMembers() []*pb.Member
}

// hexResponse is the JSON form of a response in which the IDs are hexadecimal strings. Tools that read JSON numbers as
// floats would corrupt numeric IDs.
type hexResponse struct {
	Header  hexHeader   `json:"header"`
	Member  *hexMember  `json:"member,omitempty"`
	Members []hexMember `json:"members"`
}

type hexHeader struct {
	ClusterID string `json:"cluster_id"`
	MemberID  string `json:"member_id"`
	*pb.ResponseHeader
}

type hexMember struct {
	ID string `json:"ID"`
	*pb.Member
}

func printResponse(e *cli.Env, r response, text func(io.Writer)) error {
	forms := cli.Forms{Text: text, Protobuf: r, Fields: func(f cli.Fields) { memberFields(f, r) }}
	if !e.Hex() {
		return cli.Show(e, r, forms)
	}
	h := r.GetHeader()
	view := hexResponse{Header: hexHeader{memberlist.Hex(h.GetClusterId()), memberlist.Hex(h.GetMemberId()), h}}
	if added, ok := r.(*pb.MemberAddResponse); ok {
		view.Member = &hexMember{memberlist.Hex(added.Member.GetID()), added.Member}
	}
	for _, m := range r.GetMembers() {
		view.Members = append(view.Members, hexMember{memberlist.Hex(m.ID), m})
	}
	return cli.Show(e, view, forms)
}

func memberFields(f cli.Fields, r response) {
	f.Header(r.GetHeader())
	for _, m := range r.GetMembers() {
		f.ID("ID", m.ID)
		f.Quoted("Name", m.Name)
		for _, url := range m.PeerURLs {
			f.Quoted("PeerURL", url)
		}
		for _, url := range m.ClientURLs {
			f.Quoted("ClientURL", url)
		}
		f.Bool("IsLearner", m.IsLearner)
		f.EndItem()
	}
}

func printList(e *cli.Env, w io.Writer, members []*pb.Member) {
	rows := [][]string{{"ID", "STATUS", "NAME", "PEER URLS", "CLIENT URLS", "LEARNER"}}
	for _, m := range members {
		state := "started"
		if m.Name == "" {
			state = "unstarted"
		}
		peers, clients := strings.Join(m.PeerURLs, ","), strings.Join(m.ClientURLs, ",")
		rows = append(rows, []string{memberlist.Hex(m.ID), state, m.Name, peers, clients, strconv.FormatBool(m.IsLearner)})
	}
	if e.Tabular() {
		cli.Table(w, rows)
		return
	}
	for _, row := range rows[1:] {
		fmt.Fprintln(w, e.Data(strings.Join(row, ", ")))
	}
}

func printOutcome(w io.Writer, id uint64, outcome string, h *pb.ResponseHeader) {
	fmt.Fprintf(w, "Member %16x %s cluster %16x\n", id, outcome, h.GetClusterId())
}

func printAdded(w io.Writer, name string, r *clientv3.MemberAddResponse) {
	outcome := "added to"
	if r.Member.GetIsLearner() {
		outcome = "added as learner to"
	}
	printOutcome(w, r.Member.GetID(), outcome, r.Header)
	var cluster []string
	for _, m := range r.Members {
		if m.ID == r.Member.GetID() {
			m.Name = name
		}
		for _, peer := range m.PeerURLs {
			cluster = append(cluster, m.Name+"="+peer)
		}
	}
	fmt.Fprintf(w, `
ETCD_NAME=%s
ETCD_INITIAL_CLUSTER=%s
ETCD_INITIAL_ADVERTISE_PEER_URLS=%s
ETCD_INITIAL_CLUSTER_STATE="existing"
`, quote(name), quote(strings.Join(cluster, ",")), quote(strings.Join(r.Member.GetPeerURLs(), ",")))
}

// quote puts s in double quotes, like etcdctl. It also escapes the characters that a shell would expand inside double
// quotes.
func quote(s string) string {
	return strings.NewReplacer("$", `\$`, "`", "\\`").Replace(strconv.Quote(s))
}
