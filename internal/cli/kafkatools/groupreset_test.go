package kafkatools

import "testing"

func TestResetToCurrent(t *testing.T) {
	const (
		reset = "kafka-consumer-groups --reset-offsets --group g --topic t --execute "
		table = "\nGROUP           TOPIC           PARTITION  NEW-OFFSET\ng               t               0          "
	)
	s := startNode(t)
	s.prints("kafka-topics --create --topic t", "Created topic t.\n")
	s.prints("kafka-console-producer --topic t <<< a\nb\n", "")
	s.prints(reset+"--to-current", table+"2\n") // nothing was committed
	s.prints(reset+"--to-earliest", table+"0\n")
	s.prints(reset+"--to-current", table+"0\n")
}
