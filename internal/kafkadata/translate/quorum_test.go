package translate

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
)

func TestAMappedControllerPortIsReported(t *testing.T) {
	voter := func(id int32, host string) kraft.Voter {
		return kraft.Voter{VoterID: id, Endpoints: []kraft.VoterEndpoint{{Name: "CONTROLLER", Host: host, Port: 19093}}}
	}
	two := []kraft.Voter{voter(1, "b"), voter(2, "a")}
	for name, c := range map[string]struct {
		port, extra string
		voters      []kraft.Voter
		broker      int32
		effect      string
	}{
		"mapped":         {"9093", "", two, 1, "fall back"},
		"same port":      {"19093", "", two, 1, ""},
		"listed voters":  {"9093", "controller.quorum.voters=1@b:9093,2@a:9093", two, 1, ""},
		"single node":    {"9093", "", two[:1], 1, ""},
		"another broker": {"9093", "", two[:1], 3, "fall back"},

		"bound port among the servers":   {"9093", "controller.quorum.bootstrap.servers=a:9093,b:9093", two, 1, ""},
		"bound port as the first server": {"9093", "controller.quorum.bootstrap.servers=b:9093,c:9093", two, 1, ""},
		"only loopback as a server":      {"9093", "controller.quorum.bootstrap.servers=localhost:9093\nraft.advertised.host=b", two, 1, "loses its quorum"},
	} {
		cfg := loadProperties(t, "node.id=1\nprocess.roles=broker,controller\ncontroller.listener.names=CONTROLLER\n"+
			"controller.quorum.bootstrap.servers=a:19093,b:19093\nadvertised.listeners=PLAINTEXT://b:9092,CONTROLLER://b:19093\n"+
			"listeners=PLAINTEXT://:9092,CONTROLLER://:"+c.port+"\n"+c.extra)
		log := &kraft.Log{Image: kraft.NewImage(), End: kraft.Position{Offset: 1}}
		log.Image.Voters, log.Image.Brokers[c.broker] = c.voters, kraft.RegisterBroker{}
		_, findings := ReadQuorum(log, nil, cfg)
		text := fmt.Sprint(findings)
		if strings.Contains(text, "controller port") != (c.effect != "") || !strings.Contains(text, c.effect) || findings.Err() != nil {
			t.Errorf("%s: findings %v", name, findings)
		}
	}
}

func TestAnOutdatedListOfVotersIsReported(t *testing.T) {
	log := &kraft.Log{Image: kraft.NewImage(), End: kraft.Position{Offset: 1}}
	log.Image.Voters = []kraft.Voter{{VoterID: 3}, {VoterID: 1}, {VoterID: 2}}
	for third, outdated := range map[string]bool{",3@c:9093": false, ",4@d:9093": true, "": true} {
		cfg := loadProperties(t, "node.id=1\nprocess.roles=controller\ncontroller.listener.names=CONTROLLER\nlisteners=CONTROLLER://:9093\n"+
			"controller.quorum.voters=1@a:9093,2@b:9093"+third)
		_, findings := ReadQuorum(log, nil, cfg)
		reported := strings.Contains(fmt.Sprint(findings), "controller.quorum.voters Kafka's dynamic quorum has the voters [1 2 3]")
		if reported != outdated || findings.Err() != nil {
			t.Errorf("third voter %q: findings %v", third, findings)
		}
	}
}
