package pages

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"

	"troupe/proto/bytesize"
)

func (v *keyspaceView) writeText(w io.Writer) {
	quota := "none"
	if v.Quota > 0 {
		quota = bytesize.Format(v.Quota)
	}
	compacted := "never compacted"
	if v.CompactRevision > 0 {
		compacted = fmt.Sprint("compacted at revision ", v.CompactRevision)
	}
	_, _ = fmt.Fprintf(w, "database %s, in use %s, quota %s; %s\nscanned through revision %d in %s\n",
		bytesize.Format(v.DbSize), bytesize.Format(v.DbSizeInUse), quota, compacted, v.ThroughRevision,
		formatSeconds(v.TookSeconds))
	v.writeQuotas(w)
	if len(v.Prefixes) == 0 {
		_, _ = fmt.Fprintf(w, "\n%s\n", v.WhyEmpty())
		return
	}
	v.writePrefixes(w)
	for _, list := range v.KeyLists() {
		table := keyspaceTable(w, list.Title+":\nsize\tlive size\trevisions\t  key")
		for _, k := range list.Keys {
			_, _ = fmt.Fprintf(table, "%s\t%s\t%d\t  %s\n", bytesize.Format(k.Bytes), k.Live(), k.Revisions,
				markCut(k.Key, k.Cut))
		}
		_ = table.Flush()
	}
	_, _ = fmt.Fprintln(w, "\n\"size\" includes old revisions. Compaction can free all but the \"live size\".")
	if slices.ContainsFunc(v.Prefixes, func(u useView) bool { return u.Keys > 1 && v.isFlat(u) }) {
		_, _ = fmt.Fprintln(w, "To split keys that have no further /: troupectl keyspace --flat [PREFIX]")
	}
}

func (v *keyspaceView) writeQuotas(w io.Writer) {
	if len(v.PrefixQuotas) == 0 {
		return
	}
	table := keyspaceTable(w, "used\tquota\tfull\t  prefix")
	for _, q := range v.PrefixQuotas {
		used, full := "unknown", "-"
		if q.Known {
			used, full = bytesize.Format(q.UsedBytes), fmt.Sprintf("%.1f %%", q.Percent())
		}
		_, _ = fmt.Fprintf(table, "%s\t%s\t%s\t  %s\n", used, bytesize.Format(q.LimitBytes), full, formatKey(q.Raw()))
	}
	_ = table.Flush()
}

func (v *keyspaceView) writePrefixes(w io.Writer) {
	table := keyspaceTable(w, "size\tshare\tlive size\tkeys\trevisions\t  prefix")
	for _, r := range append(v.Rows(), v.row(v.Total, "all")) {
		u := r.Use
		_, _ = fmt.Fprintf(table, "%s\t%.1f %%\t%s\t%d\t%d\t  %s\n", bytesize.Format(u.Bytes), r.Percent,
			bytesize.Format(u.LiveBytes), u.Keys, u.Revisions, markCut(cmp.Or(u.Prefix, "("+r.Label+")"), u.Cut))
	}
	_ = table.Flush()
}

// keyspaceTable writes an empty line and the header of a right-aligned table, and returns the table's writer.
func keyspaceTable(w io.Writer, header string) *tabwriter.Writer {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	_, _ = fmt.Fprintf(table, "\n%s\n", header)
	return table
}

func markCut(name string, cut bool) string {
	if cut {
		return name + "…"
	}
	return name
}
