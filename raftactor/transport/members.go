package transport

import (
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/rs/zerolog"

	"troupe/proto"
)

// table is an immutable view of the peers, so that sending and receiving take no shared lock.
type table struct {
	peers   map[proto.MemberID]*peer
	removed []proto.MemberID // sorted
}

func (t *Transport) peer(id proto.MemberID) *peer { return t.table.Load().peers[id] }

func (t *Transport) isRemoved(id proto.MemberID) bool {
	_, found := slices.BinarySearch(t.table.Load().removed, id)
	return found
}

// SetMembers adds, updates and removes peers to match the membership, which may be empty. Peers that the membership has
// never listed, from Config.Seeds or from incoming requests, stay unless they are listed as removed. SetMembers does
// not wait for the network. New URLs apply from the next dial; open streams stay open.
func (t *Transport) SetMembers(membership *proto.Membership) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.stopped {
		return
	}
	if membership == nil {
		membership = new(proto.Membership)
	}
	t.seeds = slices.DeleteFunc(t.seeds, func(seed proto.Member) bool {
		return membership.Member(seed.ID) != nil || slices.Contains(membership.Removed, seed.ID)
	})
	previous := t.table.Load().peers
	// Removals take effect before a new peer can deliver a message.
	t.table.Store(&table{peers: previous, removed: membership.Removed})
	peers := map[proto.MemberID]*peer{}
	for _, member := range slices.Concat(membership.Members, t.seeds) {
		if member.ID == t.cfg.Member || peers[member.ID] != nil {
			continue
		}
		p := previous[member.ID]
		if p == nil {
			p = t.newPeer(member.ID)
		}
		p.setMember(member.Name, member.PeerURLs)
		peers[member.ID] = p
	}
	for id, p := range previous {
		switch {
		case peers[id] != nil:
		case p.member.Load() || slices.Contains(membership.Removed, id):
			p.retire()
			p.log.Info().Msg("removed remote peer")
		default:
			peers[id] = p
		}
	}
	t.table.Store(&table{peers: peers, removed: membership.Removed})
}

func (t *Transport) reportOtherCluster(header http.Header) {
	urls := baseURLs(strings.Split(header.Get(headerPeerURLs), ","))
	if t.cfg.CalledByOtherCluster != nil && len(urls) > 0 {
		t.cfg.CalledByOtherCluster(urls[0])
	}
}

// heardFrom records a request from a sender in this cluster. If the sender is not in the membership, it becomes a
// remote: a peer that is reached only by POST requests (the pipeline), at the URLs in the request's header. A removed
// member is ignored, and so is an unlisted sender with no URL or more than remoteURLsMax.
func (t *Transport) heardFrom(id proto.MemberID, header http.Header) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.stopped || id == 0 || id == t.cfg.Member || t.isRemoved(id) {
		return
	}
	p := t.peer(id)
	if p == nil || !p.member.Load() {
		urls := baseURLs(strings.Split(header.Get(headerPeerURLs), ","))
		if len(urls) == 0 || len(urls) > remoteURLsMax {
			return
		}
		if p == nil {
			p = t.addRemote(id, urls)
		}
		p.urls.set(urls)
	}
	p.lastHeard = time.Now()
	p.pipelineFailed.Store(nil)
}

// PeerURLs returns the peer URLs of a member. For a sender that is not in the membership, it returns the URLs from
// that sender's requests. It returns nil for an unknown ID.
func (t *Transport) PeerURLs(id proto.MemberID) []string {
	if p := t.peer(id); p != nil {
		return p.urls.all()
	}
	return nil
}

// addRemote adds a peer that is not in the membership and is reached only by pipeline. If there are already
// remotesMax such peers, it replaces the one whose last request is oldest. The caller holds mu.
func (t *Transport) addRemote(id proto.MemberID, urls []string) *peer {
	next := *t.table.Load()
	next.peers = maps.Clone(next.peers)
	remotes := slices.DeleteFunc(slices.Collect(maps.Values(next.peers)), func(p *peer) bool { return p.member.Load() })
	if len(remotes) >= remotesMax {
		oldest := slices.MinFunc(remotes, func(a, b *peer) int { return a.lastHeard.Compare(b.lastHeard) })
		oldest.cancel()
		oldest.retire()
		delete(next.peers, oldest.id)
	}
	p := t.newPeer(id)
	p.urls.set(urls)
	next.peers[id] = p
	t.table.Store(&next)
	t.log.change(zerolog.InfoLevel, "remote").Stringer("remote-peer-id", id).Strs("remote-peer-urls", urls).
		Msg("added new remote peer")
	return p
}
