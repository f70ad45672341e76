package recoverycmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/internal/backup/replay"
)

// namespaceName is Kubernetes's rule for the name of a namespace.
var namespaceName = regexp.MustCompile(`^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$`)

// selection holds the arguments and flags that choose the keys to export or revert.
type selection struct {
	// names holds key prefixes, or whole keys if exact is set. The names are sorted, and no two of them select the same
	// key.
	names     []string
	exact     bool
	namespace string
}

func (s *selection) addFlags(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&s.exact, "exact", false, "The arguments are whole keys, not prefixes; each must exist")
	cmd.Flags().StringVar(&s.namespace, "kubernetes-namespace", "",
		"Of the selected keys, print only this Kubernetes namespace and the objects in it")
}

// parse checks the flags, and takes the names from the arguments.
func (s *selection) parse(cmd *cobra.Command, args []string) error {
	switch {
	case cmd.Flags().Changed("kubernetes-namespace") && !namespaceName.MatchString(s.namespace):
		return fmt.Errorf("--kubernetes-namespace=%q is not the name of a namespace", s.namespace)
	case s.exact && s.namespace != "":
		return errors.New("use only one of --exact and --kubernetes-namespace")
	case s.exact && slices.Contains(args, ""):
		return errors.New("a key cannot be empty")
	case len(args) > 1 && slices.Contains(args, ""): // the empty prefix may be a script's unset variable
		return errors.New(`the prefix "" selects all keys, so it must be the only one`)
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(args))) {
		if s.exact || len(s.names) == 0 || !strings.HasPrefix(name, s.names[len(s.names)-1]) {
			s.names = append(s.names, name)
		}
	}
	return nil
}

// bounds returns the range that one of the names selects, as etcd's API takes it.
func (s *selection) bounds(name string) (key, end []byte) {
	if s.exact {
		return []byte(name), nil
	}
	return []byte(cmp.Or(name, "\x00")), []byte(clientv3.GetPrefixRangeEnd(name))
}

// inNamespace reports whether a key passes --kubernetes-namespace.
func (s *selection) inNamespace(key []byte) bool {
	return s.namespace == "" || string(namespaceOf(key)) == s.namespace
}

// contains reports whether a key is selected.
func (s *selection) contains(key []byte) bool {
	return s.inNamespace(key) && slices.ContainsFunc(s.names, func(name string) bool {
		return string(key) == name || !s.exact && strings.HasPrefix(string(key), name)
	})
}

// each calls f for the selected keys in order.
func (s *selection) each(ctx context.Context, store *replay.Store, f func(*mvccpb.KeyValue) error) error {
	if s.exact {
		return s.eachExact(ctx, store, f)
	}
	for _, prefix := range s.names {
		key, end := s.bounds(prefix)
		err := store.Keys(ctx, key, end, func(kv *mvccpb.KeyValue) error {
			if !s.inNamespace(kv.Key) {
				return nil
			}
			return f(kv)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// eachExact calls f for each key in names, and fails if one is missing. It reads all keys before the first call of f,
// so that an import at the other end of a pipe gets either all of the keys or none.
func (s *selection) eachExact(ctx context.Context, store *replay.Store, f func(*mvccpb.KeyValue) error) error {
	var found []*mvccpb.KeyValue
	for i, key := range s.names {
		err := store.Keys(ctx, []byte(key), []byte(key+"\x00"), func(kv *mvccpb.KeyValue) error {
			found = append(found, kv)
			return nil
		})
		if err != nil {
			return err
		}
		if len(found) == i {
			return fmt.Errorf("there is no key %q at revision %d; `%s` shows when it existed", key,
				store.State().Revision, keyCommand("backup log", key, nil))
		}
	}
	for _, kv := range found {
		if err := f(kv); err != nil {
			return err
		}
	}
	return nil
}

// namespaceOf returns the Kubernetes namespace that a key defines or belongs to, or nil. Kubernetes' keys have the
// forms below. GROUP always contains a dot, and RESOURCE never does. The first element may be another word than
// "registry".
//
//	/registry/namespaces/NAMESPACE
//	/registry/RESOURCE/[NAMESPACE/]NAME
//	/registry/GROUP/RESOURCE/[NAMESPACE/]NAME
//	/registry/services/{specs,endpoints}/NAMESPACE/NAME
func namespaceOf(key []byte) []byte {
	parts := bytes.Split(key, []byte("/"))
	if len(parts) < 4 || len(parts[0]) > 0 {
		return nil
	}
	kind, rest := string(parts[2]), parts[3:]
	if kind == "services" || strings.Contains(kind, ".") {
		rest = rest[1:]
	}
	if len(rest) == 2 || len(rest) == 1 && kind == "namespaces" {
		return rest[0]
	}
	return nil
}
