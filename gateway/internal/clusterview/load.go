package clusterview

import (
	"context"
	"errors"
	"sync"

	"troupe/proto"
	"troupe/proto/loadreport"
)

// MemberLoad holds a member's load report, or the error that prevented getting it.
type MemberLoad struct {
	Name   string
	Report loadreport.Report
	Err    error
}

// OtherLoads fetches the load report from every member except local. A report shows which clients cause the member's
// load.
func (s *Sampler) OtherLoads(local proto.MemberID) (loads []*MemberLoad) {
	membership := s.source.Membership()
	if membership == nil {
		return nil
	}
	var asking sync.WaitGroup
	for i, m := range membership.Members {
		if m.ID == local {
			continue
		}
		load := &MemberLoad{Name: Name(&m), Err: errors.New("it was not asked")}
		loads = append(loads, load)
		ask := func(ctx context.Context, url string) (loadreport.Report, error) {
			return s.source.Peers.Load(ctx, url, s.source.Cluster, m.ID)
		}
		if i < membersMax {
			asking.Go(func() { load.Report, load.Err = tryURLs(s.lifetime, m.PeerURLs, ask) })
		}
	}
	asking.Wait()
	return loads
}
