package txn

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

func TestACoordinatorWithALowerEpochDoesNotOwnATransaction(t *testing.T) {
	open := kadm.DescribedProducer{Topic: "orders", ProducerEpoch: 3}
	for epoch, want := range map[int16]bool{2: false, 3: true, 4: true} {
		described := kadm.DescribedTransaction{State: "Ongoing", ProducerEpoch: epoch, Topics: kadm.TopicsSet{"orders": {0: {}}}}
		if got := owns(described, open); got != want {
			t.Errorf("epoch %d: got %t, want %t", epoch, got, want)
		}
	}
}
