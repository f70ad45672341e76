package data

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/cmd/internal/walmatch"
	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/copies"
	"troupe/cmd/troupectl/internal/recoverycmd"
	"troupe/proto"
	"troupe/raftactor"
)

// comparison is the report on the directories of several members.
type comparison struct {
	// Copies is sorted so that the most up-to-date log comes first.
	Copies []comparedCopy `json:"copies"`
	// Conflict explains why the copies cannot be ranked. If it is set, Choices is empty.
	Conflict string `json:"conflict,omitempty"`
	// Doubt explains why other members may hold later writes than all of the copies.
	Doubt   string          `json:"doubt,omitempty"`
	Choices []copies.Choice `json:"choices,omitempty"`
	// shortened lists the directories whose logs have lost entries at their end.
	shortened []string
}

type comparedCopy struct {
	Dir string `json:"dir"`
	*report
	summary string
}

// examined is one of the data directories that compare has verified.
type examined struct {
	*verifier
	copies.Copy
	meta raftactor.LogMeta
}

// compare verifies several directories, ranks them and lists the ways to continue from them.
func compare(ctx context.Context, dirs []string, readBackup recoverycmd.EndReader) (*comparison, error) {
	set := &copies.Set{Token: copies.NewToken()}
	all := map[*copies.Copy]*examined{}
	for _, dir := range dirs {
		m, err := openMemberWithItsWAL(dir)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", dir, err)
		}
		defer m.close()
		x, err := examine(dir, m)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", dir, err)
		}
		set.Copies = append(set.Copies, &x.Copy)
		all[&x.Copy] = x
	}
	c := &comparison{}
	var ranked []*examined
	for _, ranking := range set.Ranked() {
		x := all[ranking]
		ranked = append(ranked, x)
		c.Copies = append(c.Copies, comparedCopy{x.Label, &x.report, x.Describe()})
		if x.LogLoss.Kind != "" {
			c.shortened = append(c.shortened, x.Label)
		}
	}
	if c.Conflict = conflict(ranked); c.Conflict != "" {
		return c, nil
	}
	set.Voters, set.Unseen = unseenVoters(ranked)
	backup, err := readBackup(ctx, clusterOf(ranked))
	if err != nil {
		return nil, err
	}
	set.Backup = cmp.Or(backup, rememberedBackup(ranked))
	var failure error
	set.Joins = func(database, wal *copies.Copy) bool {
		err := all[database].join(all[wal])
		if proto.IsIOFailure(err) || errors.Is(err, walmatch.ErrOtherTimeline) {
			failure = fmt.Errorf("%s and %s: %w", database.Label, wal.Label, err)
		}
		return err == nil
	}
	c.Doubt, c.Choices = set.Doubt(), set.Choices()
	if errors.Is(failure, walmatch.ErrOtherTimeline) {
		return &comparison{Copies: c.Copies, Conflict: failure.Error()}, nil
	}
	return c, failedRead(failure)
}

func clusterOf(all []*examined) (cluster proto.ClusterID) {
	for _, x := range all {
		cluster = cmp.Or(cluster, x.meta.Cluster)
	}
	return cluster
}

// rememberedBackup describes the continuous backup from what the members have recorded in their data directories. It
// returns nil if no directory shows that there is such a backup.
func rememberedBackup(all []*examined) *copies.Backup {
	b := &copies.Backup{Flags: copies.UnknownURL}
	for _, x := range all {
		if x.LogLoss.Kind == proto.BehindBackup {
			b.End.Index = max(b.End.Index, x.LogLoss.Reached)
		}
	}
	if b.End.Index == 0 && !slices.ContainsFunc(all, (*examined).hasBackup) {
		return nil
	}
	return b
}

func examine(dir string, m *member) (*examined, error) {
	v, err := m.examine()
	if err != nil {
		return nil, err
	}
	x := &examined{verifier: v, Label: dir}
	db := m.State()
	x.End, x.Commit = walmatch.Position{Term: db.Term, Index: db.Index}, db.Index
	if db.Index > 0 {
		x.Copy.Database = m.DatabasePath
	}
	if v.Damaged && m.checkSalvageable() == nil {
		x.Salvage = m.files.SalvageCommand()
	}
	_, x.Name, x.PeerURLs = v.identity()
	end, err := x.readLog()
	if end.Compare(x.End) >= 0 {
		x.End = end
	} else {
		x.Copy.WAL = "" // the WAL ends before the database's applied index, so it is not intact
	}
	x.LogLoss = m.logLoss(x.End.Index)
	return x, err
}

// readLog fills in the fields of x that come from the member's WAL, and returns the position at which the WAL ends. If
// the WAL is corrupt, readLog uses the parts that are still readable.
func (x *examined) readLog() (walmatch.Position, error) {
	wal := x.member.WAL
	if wal == nil {
		x.meta = raftactor.ReadLogMeta(x.files.Disk, x.files.WALDir())
		if x.meta == (raftactor.LogMeta{}) {
			return walmatch.Position{}, nil
		}
		read, err := raftactor.SalvageLog(x.files.Disk, x.files.WALDir(), math.MaxInt64)
		if err != nil {
			return walmatch.Position{}, cmp.Or(failedRead(err), err)
		}
		return walmatch.Position{Term: max(read.LastTerm, x.End.Term), Index: read.Last}, nil
	}
	x.meta = wal.Meta
	x.Copy.WAL = x.files.WALDir()
	x.Commit = max(x.Commit, proto.Index(wal.HardState.GetCommit()))
	self := x.members().Member(wal.Meta.Member)
	x.Forceable = x.Starts && self != nil && !self.IsLearner
	return walmatch.EndOf(wal), nil
}

// join returns nil if a restore could bring the database of x up to the end of the WAL of other. Otherwise it returns
// the reason why not.
func (x *examined) join(other *examined) error {
	if x == other {
		return x.Refusal()
	}
	source := walmatch.Source{Disk: other.files.Disk, Dir: other.Copy.WAL, WAL: other.member.WAL}
	_, err := walmatch.Join(x.State(), x.member.WAL, source)
	return err
}

// conflict describes the first two copies that belong to different clusters or timelines. It returns "" if there are
// none.
func conflict(all []*examined) string {
	for i, a := range all {
		for _, b := range all[i+1:] {
			var err error
			if a.member.WAL != nil && b.member.WAL != nil {
				err = walmatch.SameTimeline(a.member.WAL, b.member.WAL)
			} else if a.meta.Cluster != 0 && b.meta.Cluster != 0 && a.meta.Cluster != b.meta.Cluster {
				err = fmt.Errorf("they are of the clusters %s and %s", a.meta.Cluster, b.meta.Cluster)
			}
			if err != nil {
				return fmt.Sprintf("%s and %s: %v", a.Label, b.Label, err)
			}
		}
	}
	return ""
}

// unseenVoters returns the number of voters in the latest known membership, and the names of the voters whose complete
// WAL is not among the copies.
func unseenVoters(ranked []*examined) (voters int, unseen []string) {
	members := knownMembers(ranked)
	for _, m := range members.Members {
		seen := func(x *examined) bool {
			return x.meta.Member == m.ID && x.Copy.WAL != "" && x.LogLoss.Kind == "" && x.storedErr == nil
		}
		if m.IsLearner {
			continue
		}
		voters++
		if !slices.ContainsFunc(ranked, seen) {
			unseen = append(unseen, cmp.Or(m.Name, m.ID.String()))
		}
	}
	return voters, unseen
}

// knownMembers returns the latest known membership. It starts from the intact database with the highest applied index,
// because only a database has the members' names. It then applies the membership changes in the most up-to-date WAL. If
// there is no intact database, or if that WAL begins after the database's applied index, it uses only the files of the
// member with that WAL.
func knownMembers(ranked []*examined) *proto.Membership {
	furthest := ranked[0]
	var db raftactor.DatabaseState
	for _, x := range ranked {
		if x.State().Index > db.Index {
			db = x.State()
		}
	}
	wal := furthest.member.WAL
	if db.Index == 0 || wal != nil && wal.Start.Index > db.Index && len(furthest.members().Members) > 0 {
		return furthest.members()
	}
	var entries []*raftpb.Entry
	if wal != nil {
		entries = slices.Concat(wal.OmittedChanges, wal.Entries)
	}
	return raftactor.LastKnownMembers(furthest.files.Disk, furthest.files.Snap(), db, entries)
}

func (c *comparison) print(w io.Writer) {
	for _, compared := range c.Copies {
		fmt.Fprintf(w, "%s:\n", cli.Text(compared.Dir))
		compared.printFindings(w)
		fmt.Fprintln(w)
	}
	if c.Conflict != "" {
		fmt.Fprintf(w, "The copies cannot be ranked. %s.\nEach may hold writes that the other lacks, and their number "+
			"cannot be known. Keep both, and leave out the one that you give up.\n", cli.Text(c.Conflict))
		return
	}
	fmt.Fprintln(w, "The logs, the furthest first:")
	for _, compared := range c.Copies {
		fmt.Fprintln(w, "   ", cli.Text(compared.summary))
	}
	if c.Doubt != "" {
		fmt.Fprintln(w, cli.Text(c.Doubt))
	}
	start := "If a majority of the voters has sound files, start them; nothing is lost then, unless one is an " +
		"older copy of its disk."
	if len(c.shortened) > 0 {
		start = "Do not start " + strings.Join(c.shortened, ", ") + ": a member that has lost entries can elect a leader " +
			"that lacks them. If the other voters with sound files are a majority, start only those."
	}
	fmt.Fprintf(w, "\n%s Otherwise take the first choice.\n", cli.Text(start))
	copies.Print(w, "", c.Choices, cli.Text)
}

// failure returns the error with which `data verify` exits after printing the comparison, or nil.
func (c *comparison) failure() error {
	if c.Conflict != "" {
		return errors.New("the data directories hold different histories")
	}
	for _, compared := range c.Copies {
		if err := compared.failure(); err != nil {
			return fmt.Errorf("%s: %w", compared.Dir, err)
		}
	}
	return nil
}
