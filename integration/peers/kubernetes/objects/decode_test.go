package objects

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	clientv3 "go.etcd.io/etcd/client/v3"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer/protobuf"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/client-go/kubernetes/scheme"
	"sigs.k8s.io/randfill"
	"sigs.k8s.io/yaml"

	"troupe/integration/harness"
	"troupe/integration/internal/apiserver"
)

const patience = 3 * time.Minute

var codec = protobuf.NewSerializer(scheme.Scheme, scheme.Scheme)

func TestDecode_AllThatAnAPIServerStores(t *testing.T) {
	server := harness.Start(t, harness.Options{})
	fillFromAPIServer(t, server)
	stored, err := server.Client(t).Get(t.Context(), "/registry/", clientv3.WithPrefix())
	must(t, err)
	kinds := map[string]int{}
	for _, pair := range stored.Kvs {
		shown := getDecoded(t, server, string(pair.Key), fmt.Sprint("--rev=", stored.Header.Revision))
		asStored := shown.Stdout == string(pair.Value)+"\n"
		switch {
		case bytes.HasPrefix(pair.Key, []byte("/registry/podtemplates/")):
			kinds["encrypted"]++
			if !asStored || shown.Code != 1 || !strings.Contains(shown.Stderr, `encrypted by Kubernetes (aesgcm, "test")`) {
				t.Errorf("%s: %#v", pair.Key, shown)
			}
		case json.Valid(pair.Value):
			kinds["JSON"]++
			if !asStored || shown.Code != 0 {
				t.Errorf("%s: %#v", pair.Key, shown)
			}
		default:
			kinds[compare(t, string(pair.Key), pair.Value, shown)]++
		}
	}
	t.Logf("%d values: %v", len(stored.Kvs), kinds)
	for _, kind := range []string{"encrypted", "JSON", "Deployment", "Secret", "Lease", "ClusterRole", "RangeAllocation"} {
		if kinds[kind] == 0 {
			t.Errorf("no value is %s", kind)
		}
	}
}

// fillFromAPIServer lets an API server store its own objects and those in testdata, and then stops it.
func fillFromAPIServer(t *testing.T, server *harness.Server) {
	programs := apiserver.Programs(t)
	dir := t.TempDir()
	flags, _ := apiserver.Configure(t, dir, server.URL, "podtemplates")
	var log bytes.Buffer
	process := exec.Command(programs+"/kube-apiserver", append(flags, "--authorization-mode=RBAC")...)
	process.Dir = dir
	process.Stderr = &log
	must(t, process.Start())
	defer func() {
		_ = process.Process.Kill() // it may have exited
		_ = process.Wait()
		if t.Failed() {
			t.Logf("kube-apiserver: %s", log.Bytes()[max(0, log.Len()-3000):])
		}
	}()
	kubectl := func(args ...string) error {
		env := []string{"HOME=" + dir, "KUBECONFIG=" + dir + "/admin.conf"}
		if out := harness.Run(t, harness.Command{Program: programs + "/kubectl", Args: args, Env: env}); out.Code != 0 {
			return errors.New(out.Stderr)
		}
		return nil
	}
	harness.Eventually(t, patience, "the API server is ready", func() error { return kubectl("get", "--raw=/readyz") })
	must(t, kubectl("apply", "--validate=false", "--namespace=shop", "-f", "testdata/objects.yaml"))
}

// A real server uses few of the fields. This test sets all of them, and then a random half.
func TestDecode_EveryFieldOfEveryKind(t *testing.T) {
	server := harness.Start(t, harness.Options{})
	client := server.Client(t)
	for kind, goType := range storableKinds() {
		for _, filler := range []*randfill.Filler{newFiller(0, 1), newFiller(0.5, 2)} {
			object := reflect.New(goType).Interface().(runtime.Object)
			filler.Fill(object)
			object.GetObjectKind().SetGroupVersionKind(kind)
			value, err := runtime.Encode(codec, object)
			must(t, err)
			_, err = client.Put(t.Context(), "object", string(value))
			must(t, err)
			compare(t, kind.String(), value, getDecoded(t, server, "object"))
		}
	}
	t.Logf("%d kinds and versions", len(storableKinds()))
}

func newFiller(nilChance float64, itemsMax int) *randfill.Filler {
	const depthMax = 40 // some types contain themselves
	return randfill.NewWithSeed(1).NilChance(nilChance).NumElements(1, itemsMax).MaxDepth(depthMax).Funcs(
		func(q *resource.Quantity, c randfill.Continue) {
			*q = *resource.NewMilliQuantity(c.Int63n(5000), resource.DecimalSI)
		},
		// These types fill themselves, but without a function here, pointers to them stay nil.
		func(at *metav1.Time, c randfill.Continue) { at.RandFill(c.Rand) },
		func(at *metav1.MicroTime, c randfill.Continue) { at.RandFill(c.Rand) },
		(*intstr.IntOrString).RandFill,
		func(f *metav1.FieldsV1, _ randfill.Continue) { f.SetRawString(`{"f:a":{".":{},"k:{\"b\":1}":{}}}`) },
		func(r *runtime.RawExtension, _ randfill.Continue) { r.Raw = []byte(`{"a":[1.5,"007",false,{}]}`) },
	)
}

func getDecoded(t *testing.T, server *harness.Server, args ...string) harness.Output {
	args = append([]string{
		"get", "--decode", "--print-value-only", "--dial-timeout=1m", "--command-timeout=1m", "--endpoints=" + server.URL,
	}, args...)
	return harness.Run(t, harness.Command{Program: harness.TroupeCtlPath(t), Args: args})
}

// compare checks troupectl's output against what Kubernetes makes of the value, and returns its kind.
func compare(t *testing.T, name string, value []byte, shown harness.Output) string {
	object, kind, err := codec.Decode(value, nil, nil)
	must(t, err)
	want, err := json.Marshal(object)
	must(t, err)
	got, err := yaml.YAMLToJSONStrict([]byte(strings.TrimSuffix(shown.Stdout, "\n")))
	if err != nil || shown.Code != 0 {
		t.Errorf("%s: %v %s", name, err, shown.Stderr)
	} else if diff := cmp.Diff(leaves(t, want), leaves(t, got)); diff != "" {
		t.Errorf("%s (-Kubernetes +troupectl):\n%s", name, diff)
	}
	return kind.Kind
}

// leaves maps the path of each scalar in a JSON document to its text. Nulls and empty collections do not count, but
// zeros and empty strings do.
func leaves(t *testing.T, document []byte) map[string]string {
	found := map[string]string{}
	var visit func(path string, value json.RawMessage)
	visit = func(path string, value json.RawMessage) {
		switch value[0] {
		case '{':
			var fields map[string]json.RawMessage
			must(t, json.Unmarshal(value, &fields))
			for name, field := range fields {
				visit(path+"."+name, field)
			}
		case '[':
			var items []json.RawMessage
			must(t, json.Unmarshal(value, &items))
			for i, item := range items {
				visit(fmt.Sprintf("%s[%d]", path, i), item)
			}
		case 'n':
		default:
			found[path] = string(value)
		}
	}
	visit("", document)
	return found
}
