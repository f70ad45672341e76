package peerapi

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"troupe/proto"
)

func TestCompare_TakesAResponseOnlyFromTheMemberThatItMeans(t *testing.T) {
	q := DataQuestion{ID: 2, Run: "a", Revision: 7}
	want := DataResponse{ID: 1, Run: "b", Contradicts: "a", Revision: 7}
	if got, err := clientOf(fakeMember{}).Compare(t.Context(), testURL, testCluster, 1, q); err != nil || got != want {
		t.Errorf("%+v, %v", got, err)
	}
	notFound := strings.NewReader("404 page not found\n")
	for name, c := range map[string]struct {
		client        *Client
		cluster       proto.ClusterID
		id            proto.MemberID
		cannotCompare bool
	}{
		"another member":  {clientOf(fakeMember{}), testCluster, 3, false},
		"another cluster": {clientOf(fakeMember{}), testCluster + 1, 1, false},
		"a failure":       {clientOf(fakeMember{errors.New("stopped")}), testCluster, 1, false},
		"etcd":            {clientAnswered(http.StatusNotFound, notFound), testCluster, 1, true},
	} {
		_, err := c.client.Compare(t.Context(), testURL, c.cluster, c.id, q)
		if err == nil || errors.Is(err, ErrCannotCompare) != c.cannotCompare {
			t.Errorf("%s: %v", name, err)
		}
	}
}
