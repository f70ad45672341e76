package continuous

import (
	"context"
	"crypto/rand"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"troupe/cmd/internal/backup/objectstore"
)

const baseTimeLayout = "20060102T150405Z"

// Marker is the content of the object MarkerName. A writer creates that object twice to test whether the object store
// enforces conditional writes. Readers do not need it.
const (
	MarkerName = "troupe-archive.txt"
	Marker     = "A continuous backup made by troupe. Read it with `troupectl backup list`.\n"
)

var (
	chainPattern  = regexp.MustCompile(`^([0-9a-f]{1,16}(?:-[0-9a-f]{1,16})?)-(\d{4,9})$`)
	basePattern   = regexp.MustCompile(`^(\d{8}T\d{6}Z)-[a-z2-7]{10}$`)
	numberPattern = regexp.MustCompile(`^\d{12}$`)
)

// ChainName returns the name of a chain. owner is the cluster's ID, or CLUSTER-MEMBER for the chain of one member.
func ChainName(owner string, number int) string { return fmt.Sprintf("%s-%04d", owner, number) }

// ParseChainName is the inverse of ChainName. It returns the number 0 if name is not the name of a chain.
func ParseChainName(name string) (owner string, number int) {
	m := chainPattern.FindStringSubmatch(name)
	if m == nil {
		return "", 0
	}
	number, _ = strconv.Atoi(m[2]) // nine digits fit
	return m[1], number
}

// SegmentName returns the name of a chain's segment. Numbers begin at 1.
func SegmentName(chain string, number uint64) string { return numbered(chain+"/log", number) }

// BaseName returns the name of the object that marks a base backup as complete.
func BaseName(chain, id string) string { return chain + "/bases/" + id }

// PartName returns the name of a part of a base backup. Numbers begin at 1.
func PartName(chain, id string, number uint64) string { return numbered(chain+"/parts/"+id, number) }

func numbered(dir string, number uint64) string { return fmt.Sprintf("%s/%012d", dir, number) }

// NewID returns a random ID of ten characters, such as the ID of a series.
func NewID() string { return strings.ToLower(rand.Text()[:10]) }

// NewBaseID returns a new ID for a base backup that begins at now.
func NewBaseID(now time.Time) string { return now.UTC().Format(baseTimeLayout) + "-" + NewID() }

// BaseBegan returns the start time that is encoded in the ID of a base backup, or zero if the ID has no valid time.
func BaseBegan(id string) time.Time {
	text, _, _ := strings.Cut(id, "-")
	began, _ := time.Parse(baseTimeLayout, text)
	return began
}

// Chain returns the name of the object's chain.
func (h *Header) Chain() string {
	chain, _, _ := strings.Cut(h.Name, "/")
	return chain
}

func (h *Header) baseID() string { return h.Name[strings.LastIndexByte(h.Name, '/')+1:] }

// ChainNames returns the sorted names of all chains. Some of the chains may hold no objects.
func (a Backup) ChainNames(ctx context.Context) ([]string, error) {
	return a.names(ctx, "", chainPattern, true)
}

// names returns the sorted names in dir that match pattern: directories if dirs is set, and objects otherwise. Names
// that do not match are not part of the backup, and are ignored.
func (a Backup) names(ctx context.Context, dir string, pattern *regexp.Regexp, dirs bool) ([]string, error) {
	var names []string
	err := a.Store.List(ctx, objectstore.Range{Dir: dir}, func(item objectstore.Item) {
		if item.Dir == dirs && pattern.MatchString(item.Name) {
			names = append(names, item.Name)
		}
	})
	if err != nil {
		return nil, err
	}
	slices.Sort(names)
	return names, nil
}

// numbers returns the sorted numbers of the segments or parts in dir, and their total size.
func (a Backup) numbers(ctx context.Context, dir string) (numbers []uint64, bytes int64, err error) {
	return a.numbersIn(ctx, dir, 0, 0)
}

// numbersIn is like numbers, but lists only the objects with from <= number < before. A bound of 0 means no limit.
func (a Backup) numbersIn(ctx context.Context, dir string, from, before uint64) (numbers []uint64, bytes int64,
	err error) {
	r := objectstore.Range{Dir: dir}
	if from > 1 {
		r.After = fmt.Sprintf("%012d", from-1)
	}
	if before > 0 {
		r.Before = fmt.Sprintf("%012d", before)
	}
	err = a.Store.List(ctx, r, func(item objectstore.Item) {
		if !item.Dir && numberPattern.MatchString(item.Name) {
			n, _ := strconv.ParseUint(item.Name, 10, 64) // twelve digits fit
			numbers, bytes = append(numbers, n), bytes+item.Bytes
		}
	})
	if err != nil {
		return nil, 0, err
	}
	slices.Sort(numbers)
	return slices.Compact(numbers), bytes, nil
}
