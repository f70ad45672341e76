package peerapi

import (
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"

	"troupe/proto"
)

func TestRenewMany(t *testing.T) {
	for name, c := range map[string]struct {
		leader      *Client
		want        []int64
		unsupported bool
	}{
		"a known and an unknown lease": {leader: clientOf(fakeMember{}), want: []int64{9, 0}},
		"not the leader":               {leader: clientOf(fakeMember{errors.New("deposed")}), want: []int64{-1, -1}},
		"etcd":                         {leader: clientAnswered(http.StatusNotFound, http.NoBody), unsupported: true},
		"too few answers":              {leader: clientAnswered(http.StatusOK, strings.NewReader("12345678"))},
	} {
		got, err := c.leader.RenewMany(t.Context(), testURL, []proto.LeaseID{7, -8})
		if (err == nil) != (c.want != nil) || err == nil && !slices.Equal(got, c.want) ||
			errors.Is(err, errors.ErrUnsupported) != c.unsupported {
			t.Errorf("%s: %v, %v", name, got, err)
		}
	}
	for _, size := range []int{7, 8*RenewManyMax + 8} {
		if w := serve(fakeMember{}, http.MethodPost, pathRenewMany, strings.Repeat("x", size)); w.Code != 400 {
			t.Errorf("a body of %d bytes: status %d", size, w.Code)
		}
	}
}
