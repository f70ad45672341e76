package pages

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protojson"

	"troupe/actors"
	"troupe/proto"
)

// troubled has the pages of a real actor system with a calm, a stuck and a full actor in it.
type troubled struct {
	*fixture
	calm actors.Ref[int]
}

type blocker struct{ release chan struct{} }

func (blocker) Start(actors.Self[int]) error { return nil }
func (blocker) Stop()                        {}
func (b blocker) Handle(_ actors.Self[int], batch []int) {
	if batch[0] < 0 {
		<-b.release
	}
}

const evilName = `store/<script>alert("x")</script>`

func newTroubled(t *testing.T) *troubled {
	t.Helper()
	sys := actors.NewSystem(actors.Config{Name: "troubled"})
	release := make(chan struct{})
	play := &troubled{}
	refs := map[string]actors.Ref[int]{}
	for _, name := range []string{"lease", "raft", "store", evilName} {
		ref, err := sys.Spawn(actors.Spec[int]{Name: name,
			Policy:   actors.Reject[int](actors.Bound{Messages: 8, Bytes: 4096}),
			Behavior: func() actors.Behavior[int] { return blocker{release} }})
		if err != nil {
			t.Fatal(err)
		}
		refs[name] = ref
		t.Cleanup(func() { _ = ref.Stop(context.Background()) })
	}
	t.Cleanup(func() { close(release) })
	play.calm = refs["lease"]
	for _, name := range []string{"raft", "store"} { // they begin a turn that does not end
		_ = refs[name].Tell(actors.Normal, -1)
		eventually(t, name+" is busy", func() bool { return refs[name].Depth(actors.Normal) == 0 })
	}
	for range 30 {
		_ = refs["store"].Tell(actors.Normal, 1)
	}
	play.fixture = newFixture(t, &fakeMember{picture: sys.Picture})
	// "raft" counts as stuck after a second of its turn.
	for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(50 * time.Millisecond) {
		if play.actor(t, "raft").BusySeconds >= 1 {
			return play
		}
		if time.Now().After(deadline) {
			t.Fatal("never stuck")
		}
	}
}

// view reads the JSON.
func (p *troubled) view(t *testing.T) actorsView {
	t.Helper()
	p.actors.expireAt(time.Time{})
	code, body := get(t, p.fixture, "/debug/actors?format=json")
	var v actorsView
	if err := json.Unmarshal([]byte(body), &v); err != nil || code != 200 {
		t.Fatalf("%d %v in %s", code, err, body)
	}
	return v
}

// actor reads one actor of the JSON.
func (p *troubled) actor(t *testing.T, name string) actorView {
	t.Helper()
	v := p.view(t)
	i := slices.IndexFunc(v.Actors, func(a actorView) bool { return a.Name == name })
	if i < 0 {
		t.Fatalf("no actor %s in %+v", name, v.Actors)
	}
	return v.Actors[i]
}

func TestDebugActors_AFullMailboxIsTheFirstThingInEveryForm(t *testing.T) {
	t.Parallel()
	p := newTroubled(t)
	v := p.view(t)
	var order []string
	for _, a := range v.Actors {
		order = append(order, a.Name+" "+a.Condition)
	}
	if got := strings.Join(order, ", "); got != "store full, raft stuck, lease calm, "+evilName+" calm" {
		t.Fatalf("the order is %s", got)
	}
	store := v.Actors[0]
	if l := store.Lanes[0]; l.Depth != 8 || l.Bound != 8 || l.Fill != 1 || l.Rejected == 0 || l.HighWater != 8 ||
		l.Policy != "reject" || l.Bytes != 8*64 || l.BytesBound != 4096 || l.Lane != "normal" {
		t.Errorf("its lane is %+v", l)
	}
	if store.BusySeconds <= 0 || store.BusyWith != "int" || store.Component != "store" {
		t.Errorf("it is %+v", store)
	}
	if v.Totals.Full != 1 || v.Totals.Stuck != 1 || v.Totals.Actors != 4 {
		t.Errorf("the totals are %+v", v.Totals)
	}
	_, text := get(t, p.fixture, "/debug/actors")
	if lines := strings.Split(text, "\n")[1:]; !strings.Contains(lines[0], "depth") ||
		!regexp.MustCompile(`^store \(full\)\s+normal\s+reject`).MatchString(strings.TrimSpace(lines[1])) {
		t.Errorf("the text is\n%s", text)
	}
	page := p.page(t, "/debug/actors")
	if !regexp.MustCompile(`(?s)id="alarms"[^>]*>\s*<section class="alarm full"><h3>store is full`).MatchString(page) ||
		!strings.Contains(page, `<tr class="full" data-actor="store"`) {
		t.Errorf("the page does not begin with what is full:\n%.3000s", page)
	}
}

func TestDebugActors_NamesAreTextOnThePage(t *testing.T) {
	t.Parallel()
	p := newTroubled(t)
	page := p.page(t, "/debug/actors")
	if strings.Contains(page, "<script>alert") || !strings.Contains(page, "&lt;script&gt;alert") {
		t.Error("a name is markup")
	}
	if found := regexp.MustCompile(`(src|href|url)\s*[=(]\s*["']?(https?:)?//`).FindString(page); found != "" {
		t.Errorf("the page loads %s from elsewhere", found)
	}
}

func TestDebugActors_NumbersMoveAndHaveRates(t *testing.T) {
	t.Parallel()
	p := newTroubled(t)
	before := p.actor(t, "lease")
	for range 5 {
		_ = p.calm.Tell(actors.Normal, 1)
	}
	for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(20 * time.Millisecond) {
		after := p.actor(t, "lease")
		if after.Rate == nil {
			t.Fatalf("no rate in %+v", after)
		}
		if after.Handled == before.Handled+5 {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("handled %d, then %d", before.Handled, after.Handled)
		}
	}
}

func TestDebugActors_SelectsAKindAndBoundsTheRest(t *testing.T) {
	stats := make([]actors.Stats, 40)
	for i := range stats {
		name := fmt.Sprintf("watch/stream/%02d", i)
		stats[i] = actors.Stats{Name: name, Kind: "watch/stream", Lanes: []actors.LaneStats{{}}}
	}
	stats = append(stats, actors.Stats{Name: "raft", Kind: "raft", Lanes: []actors.LaneStats{{}}})
	e := newFixture(t, &fakeMember{picture: func(int) *actors.Picture { return &actors.Picture{Actors: stats} }})
	for query, want := range map[string]int{
		"": actorsPerKindDefault + 1, "&kind=watch/stream": 40, "&kind=watch/stream&top=3": 3, "&limit=2": 2, "&top=1": 2,
		"&kind=nothing": 0, "&limit=-1": actorsPerKindDefault + 1,
	} {
		_, body := get(t, e, "/debug/actors?format=json"+query)
		if n := strings.Count(body, `"name":"watch`) + strings.Count(body, `"name":"raft"`); n != want {
			t.Errorf("%q shows %d actors, want %d", query, n, want)
		}
	}
}

func getPicture(t *testing.T, conn *grpc.ClientConn, in *proto.IntrospectRequest) (*proto.IntrospectPicture, error) {
	t.Helper()
	out := new(proto.IntrospectPicture)
	err := conn.Invoke(within(t), "/"+serviceIntrospect+"/Get", in, out)
	return out, err
}

func watchPictures(ctx context.Context, t *testing.T, conn *grpc.ClientConn,
	in *proto.IntrospectRequest) grpc.ClientStream {
	t.Helper()
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, "/"+serviceIntrospect+"/Watch")
	if err != nil {
		t.Fatal(err)
	}
	if err := stream.SendMsg(in); err != nil {
		t.Fatal(err)
	}
	if err := stream.CloseSend(); err != nil {
		t.Fatal(err)
	}
	return stream
}

// TestIntrospect_HasEveryFieldOfTheJSON compares the names, at every level, and the values that do not move.
func TestIntrospect_HasEveryFieldOfTheJSON(t *testing.T) {
	t.Parallel()
	p := newTroubled(t)
	p.view(t)
	p.actors.expireAt(time.Now().Add(time.Hour))
	v := p.selectActors("", 8, 8)
	raw, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	message, err := getPicture(t, p.conn, &proto.IntrospectRequest{})
	if err != nil {
		t.Fatal(err)
	}
	wire, err := protojson.MarshalOptions{UseProtoNames: true, EmitUnpopulated: true}.Marshal(message)
	if err != nil {
		t.Fatal(err)
	}
	var want, got map[string]any
	if err := json.Unmarshal(raw, &want); err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(wire, &got); err != nil {
		t.Fatal(err)
	}
	compareFields(t, "", want, got)
	if a, b := message.Actors[0], v.Actors[0]; a.Name != b.Name || a.Lanes[0].Depth != int64(b.Lanes[0].Depth) ||
		a.Lanes[0].Wait.P99Seconds != b.Lanes[0].Wait.P99 || len(message.Actors) != len(v.Actors) {
		t.Errorf("%v is not %+v", a, b)
	}
}

// compareFields reports fields of the JSON that the message lacks or has with another text.
func compareFields(t *testing.T, path string, want, got any) {
	t.Helper()
	switch w := want.(type) {
	case map[string]any:
		g, _ := got.(map[string]any)
		for name, value := range w {
			other, ok := g[name]
			if !ok && value != nil {
				t.Errorf("the message lacks %s.%s", path, name)
				continue
			}
			compareFields(t, path+"."+name, value, other)
		}
	case []any:
		g, _ := got.([]any)
		if len(g) != len(w) {
			t.Errorf("%s has %d elements, the message %d", path, len(w), len(g))
			return
		}
		for i := range w {
			compareFields(t, path, w[i], g[i])
		}
	default:
		if want != nil && strings.TrimRight(fmt.Sprint(want), "Z0") != strings.TrimRight(fmt.Sprint(got), "Z0") {
			if n, ok := want.(float64); !ok || fmt.Sprint(int64(n)) != fmt.Sprint(got) { // whole numbers of 64 bits are text
				t.Errorf("%s is %v, in the message %v", path, want, got)
			}
		}
	}
}

func TestIntrospect_GetAndWatchShowTheSamePictures(t *testing.T) {
	t.Parallel()
	p := newTroubled(t)
	conn := p.conn
	out, err := getPicture(t, conn, &proto.IntrospectRequest{Kind: "store", Top: 1})
	if err != nil || len(out.Actors) != 1 || len(out.Kinds) != 1 || out.Actors[0].Condition != "full" {
		t.Fatalf("%v %v", out, err)
	}
	began := time.Now()
	stream := watchPictures(within(t), t, conn, &proto.IntrospectRequest{IntervalSeconds: 0.001})
	first := ""
	for n := 1; ; n++ {
		picture := new(proto.IntrospectPicture)
		if err := stream.RecvMsg(picture); err != nil {
			t.Fatal(err)
		}
		if picture.Actors[0].Name != "store" {
			t.Errorf("the first actor is %s", picture.Actors[0].Name)
		}
		// Two may be the same when the member was late with the first.
		if first = cmp.Or(first, picture.Time); n > 2 && picture.Time != first {
			break
		}
	}
	if took := time.Since(began); took < introspectIntervalMin {
		t.Errorf("three pictures within %v", took)
	}
}

// A month of quick turns does not hide a minute of slow ones.
func TestHistory_RecentQuantilesAreAboutNow(t *testing.T) {
	var work actors.Histogram
	work.Counts[3] = 1_000_000
	var h history
	now := time.Now()
	sample := func() *actorsView {
		now = now.Add(time.Second)
		lanes := []actors.LaneStats{{Wait: work}}
		return h.next(&actors.Picture{At: now, Actors: []actors.Stats{{Name: "a", Lanes: lanes, Work: work}},
			Kinds: []actors.KindStats{{Kind: "a", Lanes: []actors.LaneSums{{LaneStats: lanes[0]}}, Work: work}}})
	}
	if first := sample(); first.RecentSeconds != 0 || first.Actors[0].Work.RecentCount != 0 ||
		first.Actors[0].Work.RecentP99 != 0 || first.Actors[0].Rate != nil {
		t.Errorf("recent at the first look: %+v", first)
	}
	work.Counts[20] += 5
	v := sample()
	for name, got := range map[string]timesView{"work": v.Actors[0].Work, "wait": v.Actors[0].Lanes[0].Wait,
		"work of the kind": v.Kinds[0].Work, "wait of the kind": v.Kinds[0].Lanes[0].Wait} {
		if got.RecentCount != 5 || got.RecentP99 != work.UpperBound(20).Seconds() || got.P99 != work.UpperBound(3).Seconds() {
			t.Errorf("%s is %+v", name, got)
		}
	}
	for range 2 {
		now = now.Add(recentSpan)
		if v := sample(); v.IntervalSeconds != 0 || v.Actors[0].Rate != nil || v.Actors[0].Work.RecentCount != 5 {
			t.Errorf("after a pause: %+v", v)
		}
	}
	if got := sample().Actors[0].Work; got.RecentCount != 0 {
		t.Errorf("a minute later: %+v", got)
	}
	work = actors.Histogram{} // an actor of the same name began anew
	work.Counts[1] = 7
	if got := sample().Actors[0].Work; got.RecentCount != 7 {
		t.Errorf("after a new beginning: %+v", got)
	}
}

func TestDebugActors_ViewersShareASampleForLongerThanItTook(t *testing.T) {
	taken, took := 0, time.Hour
	p := newFixture(t, &fakeMember{picture: func(int) *actors.Picture {
		taken++
		return &actors.Picture{At: time.Now(), Took: took}
	}})
	for range 1000 {
		p.selectActors("", 1, 1)
	}
	if rest := time.Until(p.actors.expires); taken != 1 || rest < 18*time.Hour {
		t.Errorf("%d pictures taken, the next in %v", taken, rest)
	}
	p.actors.expires, took = time.Time{}, 0
	p.selectActors("", 1, 1)
	if rest := time.Until(p.actors.expires); taken != 2 || rest > sampleLifetimeMin {
		t.Errorf("%d pictures taken, the next in %v", taken, rest)
	}
}

func TestDebugActors_ARefusalSinceTheLastSampleIsFullADropIsStrain(t *testing.T) {
	for _, c := range []struct {
		change func(*actors.LaneStats)
		want   actors.Condition
	}{
		{func(*actors.LaneStats) {}, actors.Calm},
		{func(l *actors.LaneStats) { l.Rejected += 3 }, actors.Full},
		{func(l *actors.LaneStats) { l.Dropped += 3 }, actors.Strained},
		{func(l *actors.LaneStats) { l.Resynced += 3 }, actors.Strained},
	} {
		lane := actors.LaneStats{Bound: actors.Bound{Messages: 10, Bytes: 100}, Rejected: 1} // long ago
		var h history
		sample := func(second int64) actorView {
			return h.next(&actors.Picture{At: time.Unix(second, 0),
				Actors: []actors.Stats{{Name: "a", Lanes: []actors.LaneStats{lane}}}}).Actors[0]
		}
		sample(1)
		c.change(&lane)
		if v := sample(2); v.rank != c.want {
			t.Errorf("%+v: %v, want %v", lane, v.rank, c.want)
		}
	}
}
