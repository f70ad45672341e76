package console

import (
	"errors"
	"net/http"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/console/cluster"
	"troupe/cmd/troupectl/internal/listing"
	"troupe/cmd/troupectl/internal/memberlist"
	"troupe/cmd/troupectl/internal/pager"
)

// problem is an error for the user. It explains in one sentence what the console cannot show or do, and may have links
// to pages that help.
type problem struct {
	status           int
	Sentence, Detail string
	Links            []label
}

func (p *problem) Error() string { return p.Sentence }

// Answers reports whether the problem's sentence is a regular result of the user's request, and not a failure. The
// template then shows it as a warning instead of an error.
func (p *problem) Answers() bool { return p.status == http.StatusOK }

func badInput(sentence string) error {
	return &problem{status: http.StatusBadRequest, Sentence: sentence}
}
func refusal(sentence string) error { return &problem{status: http.StatusConflict, Sentence: sentence} }

func (v *visit) fail(err error) {
	p := v.explain(err)
	v.Live = ""
	v.Polls = p.status == http.StatusServiceUnavailable
	name := "problem page"
	if v.r.Method == http.MethodPost {
		name = "problem"
	}
	if err := render(v, p.status, name, p); err != nil {
		http.Error(v.w, err.Error(), http.StatusInternalServerError)
	}
}

func (v *visit) explain(err error) *problem {
	if p, ok := errors.AsType[*problem](err); ok {
		return p
	}
	detail := cli.Lines(memberlist.Reason(err))
	present := []label{{"Show the present", v.Here.Without("rev", "at", "first")}}
	if key := v.Here.Get("key"); key != "" {
		present[0].Link = keyLink(key)
	}
	switch {
	case errors.Is(err, rpctypes.ErrCompacted):
		return &problem{http.StatusGone, "That revision is compacted, so the cluster no longer has it.", "", present}
	case errors.Is(err, rpctypes.ErrFutureRev):
		return &problem{http.StatusNotFound, "The cluster has not reached that revision.", "", present}
	case errors.Is(err, cluster.ErrUnreachable), cli.Unavailable(err):
		members := []label{{"See the members", linkTo("members")}}
		return &problem{http.StatusServiceUnavailable, "The cluster does not answer.", detail, members}
	case v.r.Method == http.MethodPost && pager.TooLarge(err):
		return &problem{http.StatusRequestEntityTooLarge, "The value is too large, so nothing was written.",
			"The members limit a write by --max-request-bytes, which is 1.5 MiB by default, and by their memory.", nil}
	case !cluster.Denied(err):
		return &problem{http.StatusBadGateway, "The request failed.", detail, nil}
	case !strings.Contains(detail, "permission denied"):
		const sentence = "The cluster needs a valid login. Start troupectl ui again with --user or a certificate."
		return &problem{http.StatusForbidden, sentence, detail, nil}
	case v.r.Method == http.MethodPost:
		return &problem{http.StatusForbidden, "Your user has no permission to change this key.", "", nil}
	}
	p := &problem{status: http.StatusForbidden, Sentence: "Your user has no permission to read all of this."}
	for _, r := range v.readable() {
		p.Links = append(p.Links, rangeLabel(r.Key, r.End))
	}
	if len(p.Links) > 0 {
		p.Detail = "It may read:"
	}
	return p
}

func rangeLabel(key, end string) label {
	switch end {
	case "":
		return label{key, keyLink(key)}
	case clientv3.GetPrefixRangeEnd(key):
		return label{key + "…", folderLink(key)}
	case listing.Unbounded:
		return label{"from " + key, folderLink("").With("from", key)}
	}
	folder := folderOf(key[:commonPrefixBytes(key, end)])
	return label{"from " + key + " up to " + end, folderLink(folder).With("from", key).With("to", end)}
}
