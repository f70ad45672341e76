package pages

import (
	"cmp"
	"context"
	"encoding/json"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"

	"troupe/gateway/internal/rpcerr"
	"troupe/proto"
	"troupe/storeactor"
)

const (
	serviceIntrospect = "troupe.introspect.v1.Introspect"
	// introspectIntervalMin is the shortest interval between two messages of Introspect.Watch. It is longer than
	// sampleLifetimeMin, so each message has a new sample as long as sampling is cheap.
	introspectIntervalMin = sampleLifetimeMin + 100*time.Millisecond
	// introspectStreamsMax limits the concurrent calls of Introspect.Watch. It is enough for several dashboards.
	introspectStreamsMax = 64
)

// RegisterIntrospect registers the gRPC service of proto/introspect.proto. The service responds even while the member
// is starting or draining, and its calls are not counted in etcd's grpc_server_* metrics. Closing the channel end
// terminates the service's Watch streams.
func (p *Pages) RegisterIntrospect(server *grpc.Server, end <-chan struct{}) {
	watch := p.rootMethod("Watch", func(ctx context.Context, stream grpc.ServerStream) error {
		return p.introspectWatch(ctx, stream, end)
	})
	watch.ServerStreams = true
	server.RegisterService(&grpc.ServiceDesc{ServiceName: serviceIntrospect, Metadata: "troupe/proto/introspect.proto",
		Streams: []grpc.StreamDesc{p.rootMethod("Get", p.introspectGet), p.rootMethod("Keyspace", p.introspectKeyspace),
			watch}}, nil)
}

// rootMethod returns the descriptor of a gRPC method that needs the root role. The context of run is canceled if the
// caller loses that role during the call.
func (p *Pages) rootMethod(name string, run func(context.Context, grpc.ServerStream) error) grpc.StreamDesc {
	operation := "Introspect." + name
	return grpc.StreamDesc{StreamName: name, Handler: func(_ any, stream grpc.ServerStream) (err error) {
		defer p.cfg.Recorder.Recover(operation, &err)
		ctx, stop, err := whilePermitted(stream.Context(), func(ctx context.Context) error {
			return p.cfg.Guard.RequireRoot(ctx, operation)
		})
		if err == nil {
			defer stop()
			if err = run(ctx, stream); err == nil {
				return nil
			}
			err = cmp.Or(context.Cause(ctx), err)
		}
		return rpcerr.Status(err)
	}}
}

func (p *Pages) introspectGet(ctx context.Context, stream grpc.ServerStream) error {
	in := new(proto.IntrospectRequest)
	if err := stream.RecvMsg(in); err != nil {
		return err
	}
	return p.sendActors(ctx, stream, in)
}

// introspectWatch streams samples of the actors. It sends each sample before it takes the next, so a client that does
// not read keeps only one sample in memory.
func (p *Pages) introspectWatch(ctx context.Context, stream grpc.ServerStream, end <-chan struct{}) error {
	defer p.streams.Add(-1)
	if p.streams.Add(1) > introspectStreamsMax {
		return status.Errorf(codes.ResourceExhausted, "troupe: %d Watch streams are open already, use Get",
			introspectStreamsMax)
	}
	in := new(proto.IntrospectRequest)
	if err := stream.RecvMsg(in); err != nil {
		return err
	}
	interval := time.Second
	if seconds := in.GetIntervalSeconds(); seconds > 0 { // false for NaN
		interval = max(introspectIntervalMin, time.Duration(min(seconds, time.Hour.Seconds())*float64(time.Second)))
	}
	for tick := time.Tick(interval); ; {
		if err := p.sendActors(ctx, stream, in); err != nil {
			return err
		}
		select {
		case <-tick:
		case <-ctx.Done():
			return ctx.Err()
		case <-end:
			return status.Error(codes.Unavailable, "troupe: the member stops")
		}
	}
}

// sendActors sends one sample of the actors. It builds the protobuf message from the page's JSON form, so that the two
// forms cannot differ.
func (p *Pages) sendActors(ctx context.Context, stream grpc.ServerStream, in *proto.IntrospectRequest) error {
	top := cmp.Or(max(int(in.GetTop()), 0), defaultTop(in.GetKind()))
	text, err := json.Marshal(p.selectActors(in.GetKind(), top, actorsShownMax))
	out := new(proto.IntrospectPicture)
	// Check ctx too: the caller may have lost the root role while the handler waited for the request message.
	if err := cmp.Or(err, protojson.Unmarshal(text, out), ctx.Err()); err != nil {
		return err
	}
	return stream.SendMsg(out)
}

func (p *Pages) introspectKeyspace(ctx context.Context, stream grpc.ServerStream) error {
	in := new(proto.KeyspaceRequest)
	if err := stream.RecvMsg(in); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(p.lifetime, cancel)()
	v, err := p.scan(ctx,
		storeactor.KeyspaceQuery{Depth: int(in.Depth), Top: int(in.Top), Within: in.Within, Flat: in.Flat})
	if err := cmp.Or(err, ctx.Err()); err != nil {
		return err
	}
	message := func(u useView) *proto.KeyspacePrefix {
		return &proto.KeyspacePrefix{Prefix: u.Raw, Cut: u.Cut, Keys: u.Keys, LiveBytes: u.LiveBytes,
			Revisions: u.Revisions, Bytes: u.Bytes}
	}
	out := &proto.KeyspaceReport{Depth: v.Depth, TookSeconds: v.TookSeconds, FromRevision: v.FromRevision,
		ThroughRevision: v.ThroughRevision, CompactRevision: v.CompactRevision, DbSize: v.DbSize, Quota: v.Quota,
		DbSizeInUse: v.DbSizeInUse, Others: message(v.Others), OtherPrefixes: v.OtherPrefixes, Total: message(v.Total),
		LargestKeys: keyMessages(v.LargestKeys), RewrittenKeys: keyMessages(v.RewrittenKeys), SkippedKeys: v.SkippedKeys,
		PrefixQuotas: quotaMessages(v.PrefixQuotas)}
	for _, u := range v.Prefixes {
		out.Prefixes = append(out.Prefixes, message(u))
	}
	return stream.SendMsg(out)
}
