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
	oneHost := []kraft.Voter{two[0], {VoterID: 2, Endpoints: []kraft.VoterEndpoint{{Host: "b", Port: 9093}}}}
	const servers = "controller.quorum.bootstrap.servers="
	for name, c := range map[string]struct {
		port, extra string
		voters      []kraft.Voter
		broker      int32
		reported    bool
	}{
		"listed":         {"9093", "", two, 1, false},
		"not listed":     {"9093", servers + "a:19093", two, 1, true},
		"the remedy":     {"9093", servers + "a:19093\nraft.advertised.port=19093", two, 1, false},
		"observer":       {"9093", servers + "a:19093", two[1:], 1, true},
		"same port":      {"19093", "", two, 1, false},
		"listed voters":  {"9093", "controller.quorum.voters=1@b:9093,2@a:9093", two, 1, false},
		"single node":    {"9093", servers + "a:19093", two[:1], 1, false},
		"another broker": {"9093", servers + "a:19093", two[:1], 3, true},

		"bound port among the servers":   {"9093", servers + "a:9093,b:9093", two, 1, false},
		"bound port as the first server": {"9093", servers + "b:9093,c:9093", two, 1, false},
		"bound port of another voter":    {"9093", servers + "b:9093", oneHost, 1, true},
		"only loopback as a server":      {"9093", servers + "localhost:9093\nraft.advertised.host=b", two, 1, true},
	} {
		cfg := loadProperties(t, "node.id=1\nprocess.roles=broker,controller\ncontroller.listener.names=CONTROLLER\n"+
			"controller.quorum.bootstrap.servers=a:19093,b:19093\nadvertised.listeners=PLAINTEXT://b:9092,CONTROLLER://b:19093\n"+
			"listeners=PLAINTEXT://:9092,CONTROLLER://:"+c.port+"\n"+c.extra)
		log := &kraft.Log{Image: kraft.NewImage(), End: kraft.Position{Offset: 1}}
		log.Image.Voters, log.Image.Brokers[c.broker] = c.voters, kraft.RegisterBroker{}
		log.Image.Controllers[1] = kraft.RegisterController{EndPoints: []kraft.Listener{{Host: "b", Port: 19093}}}
		_, findings := ReadQuorum(log, nil, cfg)
		if strings.Contains(fmt.Sprint(findings), "controller port") != c.reported || findings.Err() != nil {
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

func TestABrokerAmongTheVotersIsReported(t *testing.T) {
	log := &kraft.Log{Image: kraft.NewImage(), End: kraft.Position{Offset: 1}}
	log.Image.Controllers[1], log.Image.Controllers[2] = kraft.RegisterController{}, kraft.RegisterController{}
	log.Image.Brokers[2], log.Image.Brokers[3] = kraft.RegisterBroker{}, kraft.RegisterBroker{}
	const (
		controller = "node.id=1\nprocess.roles=controller\nlisteners=CONTROLLER://:9093\n"
		broker     = "node.id=3\nprocess.roles=broker\nlisteners=PLAINTEXT://:9092\n"
		two        = "controller.quorum.voters=1@a:9093,2@b:9093"
		state      = `{"currentVoters":[{"voterId":1},{"voterId":2},{"voterId":3}]}`
	)
	for _, c := range []struct {
		properties       string
		reported, blocks bool
	}{
		{controller + two + ",3@c:9093", true, false},
		{broker + two + ",3@c:9093", true, true},
		{controller + two, false, false},
		{broker + two, false, false},
	} {
		_, findings := ReadQuorum(log, []byte(state), loadProperties(t, "controller.listener.names=CONTROLLER\n"+c.properties))
		if strings.Contains(fmt.Sprint(findings), "the import would wait for it") != c.reported || (findings.Err() != nil) != c.blocks {
			t.Errorf("%q: findings %v", c.properties, findings)
		}
	}
}
