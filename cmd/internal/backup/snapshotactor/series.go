package snapshotactor

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rs/zerolog"

	"troupe/cmd/internal/backup/snapshotfile"
	"troupe/proto"
	"troupe/raftactor/disk"
)

const (
	timeLayout   = "20060102T150405Z"
	nameBytesMax = 100
	idLength     = 10
)

var (
	validID    = regexp.MustCompile(fmt.Sprintf(`^[a-z0-9]{%d}$`, idLength))
	unsafeName = regexp.MustCompile(`^[.-]|[^\w.-]`)
)

// series is the set of backup files that were made from one data directory. They are named
// MEMBER-TIME-revREVISION-ID-NUMBER.db.
//
// ID is random, and is stored in the data directory. The member ID and cluster ID could not serve instead: if a lost
// cluster is bootstrapped again with the same flags, it gets the same IDs.
type series struct {
	dir, member, id string
	names           *usedNames
	files           []file // oldest first; sorted by number and not by time, because the clock may have jumped
}

type file struct {
	name     string
	member   string
	taken    time.Time
	revision proto.Revision
	number   int64
}

// openSeries lists the member's backups. It also removes temporary files that the member's interrupted backups have
// left behind.
func openSeries(ctx context.Context, c *Config) (*series, error) {
	id, err := seriesID(ctx, snapshotfile.StateFile(c.SeriesFile))
	if err != nil {
		return nil, err
	}
	if err := disk.OS().MakeDir(c.Dir); err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(c.Dir)
	if err != nil {
		return nil, err
	}
	s := &series{dir: c.Dir, id: id, member: unsafeName.ReplaceAllString(c.Name[:min(len(c.Name), nameBytesMax)], "_")}
	if s.names, err = readNames(snapshotfile.StateFile(c.SeriesFile + "-names")); err != nil {
		return nil, err
	}
	names := []string{regexp.QuoteMeta(s.member)}
	for _, used := range s.names.list {
		names = append(names, regexp.QuoteMeta(used.name))
	}
	pattern := `(` + strings.Join(names, "|") + `)-(\d{8}T\d{6}Z)-rev(\d+)-` + id + `-(\d{1,18})\.db`
	complete, partial := regexp.MustCompile(`^`+pattern+`$`), regexp.MustCompile(`^\.`+pattern+`\.\d+\.part$`)
	for _, entry := range entries {
		if !entry.Type().IsRegular() {
			continue
		}
		if partial.MatchString(entry.Name()) {
			_ = os.Remove(filepath.Join(c.Dir, entry.Name())) // a failed removal is retried before the next backup
		}
		if m := complete.FindStringSubmatch(entry.Name()); m != nil {
			taken, timeErr := time.Parse(timeLayout, m[2])
			revision, revisionErr := strconv.ParseInt(m[3], 10, 64)
			number, numberErr := strconv.ParseInt(m[4], 10, 64)
			if errors.Join(timeErr, revisionErr, numberErr) == nil {
				s.files = append(s.files, file{m[0], m[1], taken, proto.Revision(revision), number})
			}
		}
	}
	s.files = s.names.withoutOthers(s.files, s.member)
	slices.SortFunc(s.files, func(a, b file) int { return cmp.Compare(a.number, b.number) })
	return s, nil
}

// seriesID reads the series ID from f. If the ID is missing or invalid, seriesID stores a new random ID, which begins a
// new series.
func seriesID(ctx context.Context, f snapshotfile.StateFile) (string, error) {
	text, err := f.Read()
	if err != nil {
		return "", err
	}
	id := strings.TrimSpace(string(text))
	if validID.MatchString(id) {
		return id, nil
	}
	id = strings.ToLower(rand.Text()[:idLength])
	return id, f.Write(ctx, []byte(id+"\n"))
}

// newest returns the newest backup, or the zero file if there is none.
func (s *series) newest() file {
	if len(s.files) == 0 {
		return file{}
	}
	return s.files[len(s.files)-1]
}

func (s *series) nextPath(taken time.Time, revision proto.Revision) string {
	return filepath.Join(s.dir, fmt.Sprintf("%s-%s-rev%d-%s-%d.db",
		s.member, taken.UTC().Format(timeLayout), revision, s.id, s.newest().number+1))
}

// prune deletes the files in s.files, except for the newest keep files. It also keeps every file with a higher revision
// than the given one. Such a file shows that the data directory has been rolled back.
func (s *series) prune(log *zerolog.Logger, keep int, revision proto.Revision) {
	for _, f := range s.files[:max(0, len(s.files)-keep)] {
		if f.revision > revision {
			continue
		}
		path := filepath.Join(s.dir, f.name)
		if err := os.Remove(path); err != nil {
			log.Warn().Err(err).Msg("failed to delete an old backup")
		} else {
			log.Info().Str("path", path).Msg("deleted an old backup")
		}
	}
}
