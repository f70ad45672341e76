package endpointcmd

import (
	"context"
	"fmt"
	"strings"

	"github.com/dustin/go-humanize"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/memberlist"
)

var statusColumns = []string{
	"ENDPOINT", "ID", "VERSION", "STORAGE VERSION", "DB SIZE", "IN USE", "PERCENTAGE NOT IN USE", "QUOTA", "IS LEADER",
	"IS LEARNER", "RAFT TERM", "RAFT INDEX", "RAFT APPLIED INDEX", "ERRORS", "DOWNGRADE TARGET VERSION",
	"DOWNGRADE ENABLED",
}

type statusResponse struct {
	Endpoint string
	Status   *pb.StatusResponse
}

func (s *survey) status(ctx context.Context, _ []string) error {
	return s.report(ctx, statusColumns,
		func(ctx context.Context, c pb.MaintenanceClient, endpoint string) (endpointResponse, error) {
			r, err := c.Status(ctx, &pb.StatusRequest{})
			return statusResponse{endpoint, r}, err
		})
}

func (a statusResponse) row() []string {
	s := a.Status
	id := s.Header.GetMemberId()
	unused := 100 - 100*s.DbSizeInUse/max(s.DbSize, 1)
	size := func(n int64) string { return humanize.Bytes(uint64(n)) }
	return []string{
		a.Endpoint, memberlist.Hex(id), s.Version, s.StorageVersion,
		size(s.DbSize), size(s.DbSizeInUse), fmt.Sprint(unused, "%"), size(s.DbSizeQuota),
		fmt.Sprint(s.Leader == id), fmt.Sprint(s.IsLearner),
		fmt.Sprint(s.RaftTerm), fmt.Sprint(s.RaftIndex), fmt.Sprint(s.RaftAppliedIndex),
		strings.Join(s.Errors, ", "), s.DowngradeInfo.GetTargetVersion(), fmt.Sprint(s.DowngradeInfo.GetEnabled()),
	}
}

func (a statusResponse) fields(f cli.Fields) {
	s := a.Status
	f.Header(s.Header)
	f.Quoted("Version", s.Version)
	f.Quoted("StorageVersion", s.StorageVersion)
	f.Int("DBSize", s.DbSize)
	f.Int("DBSizeInUse", s.DbSizeInUse)
	f.Int("DBSizeQuota", s.DbSizeQuota)
	f.Uint("Leader", s.Leader)
	f.Bool("IsLearner", s.IsLearner)
	f.Uint("RaftIndex", s.RaftIndex)
	f.Uint("RaftAppliedIndex", s.RaftAppliedIndex)
	f.Word("Errors", fmt.Sprint(s.Errors))
	f.Quoted("Endpoint", a.Endpoint)
	f.Quoted("DowngradeTargetVersion", s.DowngradeInfo.GetTargetVersion())
	f.Bool("DowngradeEnabled", s.DowngradeInfo.GetEnabled())
}
