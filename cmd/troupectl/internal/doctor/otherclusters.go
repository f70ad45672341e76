package doctor

// otherClusters reports each other cluster that has a quorum and lists one of this cluster's members as its own. That
// happens, for example, if the old machines boot again after the cluster was restored without them.
func (j *diagnosis) otherClusters() {
	const metric = "troupe_rival_cluster"
	for _, id := range labelValues(j.members, metric, "cluster_id") {
		listed := filter(j.members, func(m *member) bool { return m.metrics.find(metric, "cluster_id", id) != nil })
		j.find(critical, nil, "two clusters serve: cluster "+id+" has a quorum of its own, and also lists "+names(listed),
			"Their clients get different data. Stop the members of the one that you do not want, and keep their "+
				`directories. The log names an address under "another cluster serves". See "Two clusters" in docs/split.md.`)
	}
}
