package kv

import (
	"fmt"
	"io"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/cli"
)

// ShowRange prints keys as get does.
func ShowRange(e *cli.Env, r *clientv3.GetResponse) error {
	return cli.Show(e, r, rangeForms(e, (*pb.RangeResponse)(r)))
}

func rangeForms(e *cli.Env, r *pb.RangeResponse) cli.Forms {
	return cli.Forms{
		Protobuf: r,
		Text:     func(w io.Writer) { printPairs(e, w, r.GetKvs()...) },
		Fields: func(f cli.Fields) {
			f.Header(r.GetHeader())
			pairFields(f, "", r.GetKvs()...)
			f.Bool("More", r.GetMore())
			f.Int("Count", r.GetCount())
		},
	}
}

func putForms(e *cli.Env, r *pb.PutResponse) cli.Forms {
	return cli.Forms{
		Protobuf: r,
		Text: func(w io.Writer) {
			fmt.Fprintln(w, "OK")
			printPairs(e, w, r.PrevKv)
		},
		Fields: func(f cli.Fields) {
			f.Header(r.Header)
			pairFields(f, "Prev", r.PrevKv)
		},
	}
}

func deleteForms(e *cli.Env, r *pb.DeleteRangeResponse) cli.Forms {
	return cli.Forms{
		Protobuf: r,
		Text: func(w io.Writer) {
			fmt.Fprintln(w, r.Deleted)
			printPairs(e, w, r.PrevKvs...)
		},
		Fields: func(f cli.Fields) {
			f.Header(r.Header)
			f.Int("Deleted", r.Deleted)
			pairFields(f, "Prev", r.PrevKvs...)
		},
	}
}

func printEvents(e *cli.Env, r *pb.WatchResponse) error {
	return cli.Show(e, clientv3.WatchResponse{Header: r.Header, Events: r.Events}, cli.Forms{
		Protobuf: &pb.WatchResponse{Header: r.Header, Events: r.Events},
		Text: func(w io.Writer) {
			if len(r.Events) == 0 {
				fmt.Fprintln(w, "progress notify:", r.Header.GetRevision())
			}
			for _, event := range r.Events {
				fmt.Fprintln(w, event.Type)
				printPairs(e, w, event.PrevKv, event.Kv)
			}
		},
		Fields: func(f cli.Fields) {
			f.Header(r.Header)
			for _, event := range r.Events {
				f.Word("Type", event.Type.String())
				pairFields(f, "Prev", event.PrevKv)
				pairFields(f, "", event.Kv)
			}
		},
	})
}

// pairFields prints the pairs for -w fields, with prefix in front of each field name. It skips nil pairs.
func pairFields(f cli.Fields, prefix string, pairs ...*mvccpb.KeyValue) {
	for _, pair := range pairs {
		if pair == nil {
			continue
		}
		f.Quoted(prefix+"Key", string(pair.Key))
		f.Int(prefix+"CreateRevision", pair.CreateRevision)
		f.Int(prefix+"ModRevision", pair.ModRevision)
		f.Int(prefix+"Version", pair.Version)
		f.Quoted(prefix+"Value", string(pair.Value))
		f.Lease(prefix+"Lease", clientv3.LeaseID(pair.Lease))
	}
}
