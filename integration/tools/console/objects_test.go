//go:build slow

package console

import (
	"fmt"
	"net/http"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
)

// storedObject encodes an object with one label and one entry of managedFields, as Kubernetes does.
func storedObject(kind, label, manager string) string {
	field := func(number protowire.Number, content string) string {
		return string(protowire.AppendString(protowire.AppendTag(nil, number, protowire.BytesType), content))
	}
	metadata := field(11, field(1, "app")+field(2, label)) + field(17, field(1, manager))
	return "k8s\x00" + field(1, field(1, "v1")+field(2, kind)) + field(2, field(1, metadata))
}

func TestObjects_AreReadOnlyYAMLWithFoldedManagedFields(t *testing.T) {
	_, s, u := startSingle(t, "--write")
	s.put("pod", storedObject("Pod", "first", "helm"))
	stored := storedObject("Pod", "<second>", "kubectl")
	edit := fmt.Sprint("change?do=edit&key=pod&seen=", s.put("pod", stored))
	u.get("key?key=pod").is(http.StatusOK, ">YAML<", "app: <mark>first", "&lt;second&gt;", "!<second>", "!>Edit<",
		"!kubectl", "!helm", "Show managedFields", "are left out")
	u.get("key?key=pod&managed=1").is(http.StatusOK, "kubectl", "helm", "Hide managedFields", "!are left out")
	u.get("download?key=pod").is(http.StatusOK, stored)
	u.post(edit, "confirmed=1&value=x").is(http.StatusConflict, "cannot be edited")
	s.holds("pod", stored, 0)

	s.put("pod", storedObject("Pod", "<second>", "argo"))
	u.get("key?key=pod").is(http.StatusOK, "manager: <mark>argo")

	s.put("cut", stored[:len(stored)-1])
	u.get("key?key=cut").is(http.StatusOK, "damaged Kubernetes object", "6b 38 73 00")
	s.put("sealed", "k8s:enc:aescbc:v1:one:a")
	s.put("sealed", "k8s:enc:aescbc:v1:one:b")
	u.get("key?key=sealed").is(http.StatusOK, "as stored, because it is encrypted", "cannot be compared", "!>Edit<")
	u.get("keys?prefix=").is(http.StatusOK, ">Pod<", ">damaged<", ">encrypted<")

	s.put("/registry/secrets/a/b", storedObject("Secret", "hunter", "helm"))
	u.get("key?key=/registry/secrets/a/b").is(http.StatusOK, "!hunter")
	u.get("key?key=/registry/secrets/a/b&reveal=1").is(http.StatusOK, ": hunter")
}

func TestObjects_GoToAnExplicitDecoder(t *testing.T) {
	_, s, u := startSingle(t, "--decoder=tail -c4")
	s.put("pod", storedObject("Pod", "one", "helm"))
	s.put("pod", storedObject("Pod", "two", "argo"))
	u.get("key?key=pod").is(http.StatusOK, "<code>argo<", "<mark>helm<", "!apiVersion", "!managedFields")
}
