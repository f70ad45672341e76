package proto

// Install tells the store to replace its database with a snapshot received from the leader. By then the WAL durably
// holds the snapshot record and a hard state whose commit index is at least Index.
type Install struct {
	// Index and Term identify the last entry that the snapshot includes.
	Index Index
	Term  Term
	// Path is the path of the received database, INDEX.snap.db. The file is durable, and on the same file system as the
	// member's database.
	Path string
	// Membership is the membership as of Index, including the cluster ID, which the database does not record.
	Membership *Membership
}
