package node

import (
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// directoriesWithLostTransactions returns the directories in which repair-log has removed records of __transaction_state.
func (n *Node) directoriesWithLostTransactions() (marked []*storage.Directory) {
	for _, dir := range n.storage.All() {
		if datadir.TransactionsLost(dir.FS(), dir.Path()) {
			marked = append(marked, dir)
		}
	}
	return marked
}

// clearTransactionLoss removes the markers after a registration that has reported them. They stay if the controller may
// have ignored the report.
func (n *Node) clearTransactionLoss() {
	if img := n.cluster.Image(); !img.HasMirroring() || img.HasEarlierRegistry() {
		n.log.Warn("transaction coordinator may assign lost producer epochs again", "reason", "the cluster is not fully upgraded",
			"advice", "give the transactional applications new transactional ids")
		return
	}
	for _, dir := range n.directoriesWithLostTransactions() {
		if err := datadir.ClearTransactionsLost(dir.FS(), dir.Path()); err != nil {
			n.log.Warn("cannot remove the marker of lost transaction state", "data_dir", dir.Path(), "error", err)
		}
	}
}
