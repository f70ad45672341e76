//go:build compat

package differential

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"troupe/integration/harness"
	"troupe/integration/internal/exception"
)

// refusal is a kind of request that troupe refuses and etcd does not. Only troupe gets it, because etcd's state would
// be another one afterwards.
type refusal struct {
	excuse  exception.Exception
	matches func(proto.Message) bool
}

// refusals are all of them.
var refusals = []refusal{
	// etcd crashes on an unknown action, and on the other entries when the cluster is downgraded.
	{unknownEnum, storesUnknownEnum},
	// etcd takes them, and a member of etcd that has to reach them ends over it, at this and every later start.
	{invalidURLs, hasBadURLs},
}

func deliberatelyRefused(s step) *refusal {
	if s.request == nil || s.verb == verbWatch {
		return nil
	}
	for i := range refusals {
		if refusals[i].matches(s.request) {
			return &refusals[i]
		}
	}
	return nil
}

// ineffective matches troupe's refusals of the changes that etcd acknowledges and ignores.
var ineffective = regexp.MustCompile(`can never get one|would keep its other permission|always has all permissions`)

// bothUnlessIneffective does not give etcd a change that troupe refuses for its lack of effect.
func (w *world) bothUnlessIneffective(s step, ask func(*side) answer) (answers [sides]answer) {
	if !slices.Contains([]string{"UserChangePassword", "RoleGrantPermission", "RoleRevokePermission"}, s.verb) {
		return both(w, ask)
	}
	answers[troupeSide] = ask(w.sides[troupeSide])
	if w.counters.excused.If(noEffect, ineffective.MatchString(answers[troupeSide].err)) {
		answers[etcdSide] = answers[troupeSide]
	} else {
		answers[etcdSide] = ask(w.sides[etcdSide])
	}
	return answers
}

// refusedByTroupe checks that troupe refuses a request that etcd does not get.
func (w *world) refusedByTroupe(s step, why *refusal) *difference {
	if harness.EtcdStandsIn() {
		return nil
	}
	w.counters.excused.Add(why.excuse, 1)
	request := proto.Clone(s.request)
	expand(request)
	shift(request, w.base)
	ctx, cancel := context.WithTimeout(context.Background(), callLimit)
	defer cancel()
	troupe := w.sides[troupeSide]
	_, err := troupe.call(troupe.as(ctx, s.caller), s.verb, request)
	if err == nil { // for whatever reason: more than this may be wrong with it
		return &difference{s.String(), "(not asked; troupe should refuse)", "{}"}
	}
	return nil
}

// answerDifference is an answer that may differ.
type answerDifference struct {
	excuse  exception.Exception
	matches func(w *world, s step, etcd, troupe answer) bool
}

var answerDifferences = []answerDifference{
	// etcd never answers one again on a stream that had such a watch, until its id is cancelled.
	{progressAfterCompaction,
		func(w *world, s step, etcd, troupe answer) bool {
			return s.verb == verbWatch && etcd.text == "" && slices.ContainsFunc(w.models, func(m *watchModel) bool {
				return m.stream == s.stream && m.gone
			})
		}},
	// etcd sends everything in one message, of any size.
	{negativeLimit,
		func(_ *world, s step, etcd, troupe answer) bool {
			r, ok := s.request.(*pb.RangeRequest)
			return ok && s.verb == verbRangeStream && r.Limit < 0 &&
				etcd.text == strings.ReplaceAll(troupe.text, " kvs:{}", "")
		}},
	// etcd sorts each piece and goes on behind the last key of the sorted one: it loses keys and sends others twice.
	{sortWithoutOrder,
		func(w *world, s step, etcd, troupe answer) bool {
			r, ok := s.request.(*pb.RangeRequest)
			return ok && s.verb == verbRangeStream && r.SortTarget != pb.RangeRequest_KEY && etcd.reply != nil &&
				troupe.reply != nil && w.eachKeyOnce(r, troupe.reply.(*pb.RangeResponse))
		}},
}

// endedNormally is how a watch stream that ended with status OK is reported.
const endedNormally = "the stream ended: Unknown: EOF"

// mayEnd reports whether a watch stream is half-closed and has no watch left. troupe ends it; etcd keeps it open.
func (w *world) mayEnd(stream int) bool {
	return w.closed[stream] && !slices.ContainsFunc(w.models, func(m *watchModel) bool {
		return m.stream == stream && !m.gone
	})
}

// eachKeyOnce reports whether an answer to a streamed range has each key that etcd's own unary range has, once; with a
// limit, some of them.
func (w *world) eachKeyOnce(request *pb.RangeRequest, reply *pb.RangeResponse) bool {
	all := proto.Clone(request).(*pb.RangeRequest)
	all.SortTarget, all.Limit = pb.RangeRequest_KEY, 0
	shift(all, w.base)
	ctx, cancel := context.WithTimeout(context.Background(), callLimit)
	defer cancel()
	unary, err := w.sides[etcdSide].call(ctx, "Range", all)
	if err != nil {
		return false
	}
	missing := make(map[string]bool)
	for _, kv := range unary.(*pb.RangeResponse).Kvs {
		missing[string(kv.Key)] = true
	}
	for _, kv := range reply.Kvs {
		if len(kv.Key) == 0 { // between two pieces
			continue
		}
		if !missing[string(kv.Key)] {
			return false
		}
		delete(missing, string(kv.Key))
	}
	return request.Limit > 0 || len(missing) == 0
}

// deliberate reports whether two answers may differ.
func (w *world) deliberate(s step, etcd, troupe answer) bool {
	for _, d := range slices.Concat(answerDifferences, authDifferences) {
		if w.counters.excused.If(d.excuse, d.matches(w, s, etcd, troupe)) {
			return true
		}
	}
	return false
}

// storesUnknownEnum reports whether a request has an unknown action, or would store an enum value without a name.
func storesUnknownEnum(m proto.Message) bool {
	switch r := m.(type) {
	case *pb.AuthRoleGrantPermissionRequest:
		_, known := authpb.Permission_Type_name[int32(r.GetPerm().GetPermType())]
		return !known
	case *pb.AlarmRequest:
		_, action := pb.AlarmRequest_AlarmAction_name[int32(r.Action)]
		_, kind := pb.AlarmType_name[int32(r.Alarm)]
		return !action || !kind && r.Action == pb.AlarmRequest_ACTIVATE
	}
	return false
}

// recreates reports whether a revision deleted a key and put it again. etcd loses that key in a compaction there.
func (w *world) recreates(revision int64) bool {
	deleted := make(map[string]bool)
	return slices.ContainsFunc(w.history, func(e *event) bool {
		if e.Kv.ModRevision != revision {
			return false
		}
		again := deleted[string(e.Kv.Key)]
		deleted[string(e.Kv.Key)] = e.Type == mvccpb.DELETE
		return again
	})
}

// differInPrevious reports whether two events differ only in the previous value, of a key that their revision changes
// twice. troupe's must then be of that revision.
func (w *world) differInPrevious(etcd, troupe *event) bool {
	return w.counters.excused.If(previousInRevision, harness.ChangedTwice(w.history, etcd) && etcd.Type == troupe.Type &&
		proto.Equal(etcd.Kv, troupe.Kv) && troupe.PrevKv.GetModRevision() == troupe.Kv.ModRevision)
}
