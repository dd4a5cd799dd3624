package kerberos

import (
	"errors"
	"fmt"
	"strings"

	"github.com/oiweiwei/gokrb5.fork/v9/iana"
	"github.com/oiweiwei/gokrb5.fork/v9/messages"
	"github.com/oiweiwei/gokrb5.fork/v9/types"
)

// Exchange is the broker's side of one authentication.
type Exchange struct {
	acceptor *Acceptor
	next     func(token []byte) (reply []byte, err error) // nil once the exchange has succeeded or failed

	client string // the principal in the ticket
	user   string
	flags  contextFlags
	key    types.EncryptionKey // signs the messages about security layers
	// The first sequence numbers of both sides.
	clientSequence, brokerSequence uint32
}

// Begin starts an authentication.
func (a *Acceptor) Begin() *Exchange {
	e := &Exchange{acceptor: a}
	e.next = e.acceptTicket
	return e
}

// Client returns the client's principal for the log, or "" until its ticket has been decrypted.
func (e *Exchange) Client() string { return e.client }

// Step consumes a token of the client. It returns either the broker's next token or, at the end, the user name.
// Errors are for the log, and contain no keys.
func (e *Exchange) Step(token []byte) (reply []byte, user string, err error) {
	step := e.next
	e.next = nil
	switch {
	case step == nil:
		return nil, "", errors.New("unexpected GSSAPI token after the end of the authentication")
	case len(token) > maxTokenSize:
		return nil, "", fmt.Errorf("the GSSAPI token exceeds %d KiB", maxTokenSize>>10)
	}
	reply, err = step(token)
	if err != nil {
		e.next = nil
		return nil, "", err
	}
	if e.next == nil {
		return nil, e.user, nil
	}
	return reply, "", nil
}

func (e *Exchange) acceptTicket(token []byte) ([]byte, error) {
	var request messages.APReq
	message, err := unframe(requestToken, token)
	if err != nil || decode(requestLayout.before(request.Unmarshal), message) != nil {
		return nil, errMalformed
	}
	if request.PVNO != iana.PVNO || request.Ticket.TktVNO != iana.PVNO {
		return nil, errMalformed
	}
	ticket, err := e.acceptor.openTicket(&request.Ticket)
	if err != nil {
		return nil, err
	}
	client := principal{ticket.CName.NameString, ticket.CRealm} // the KDC vouches only for the ticket
	e.client = client.String()
	proof, err := e.acceptor.authenticate(ticket, request.EncryptedAuthenticator)
	if err != nil {
		return nil, err
	}
	if e.flags, err = parseFlags(proof.Cksum); err != nil {
		return nil, err
	}
	if e.flags&flagDelegate != 0 {
		if err := checkDelegation(proof, ticket.Key); err != nil {
			return nil, err
		}
	}
	if e.user, err = e.acceptor.options.Rules.user(client, e.acceptor.options.Config.DefaultRealm); err != nil {
		return nil, err
	}
	e.key = ticket.Key
	if proof.SubKey.KeyValue != nil {
		e.key = proof.SubKey
	}
	if err := e.acceptor.permitted.check("subkey", e.key.KeyType); err != nil {
		return nil, err
	}
	if !hasKeySize(e.key) {
		return nil, errMalformed
	}
	e.clientSequence = uint32(proof.SeqNumber)
	if e.flags&flagMutual != 0 {
		return e.proveIdentity(ticket.Key, proof)
	}
	e.brokerSequence = e.clientSequence // without an AP-REP, the broker cannot announce a different one
	return e.offerLayers(nil)
}

// proveIdentity returns the client's timestamp under the session key, which only the holder of the keytab can know.
func (e *Exchange) proveIdentity(sessionKey types.EncryptionKey, proof *types.Authenticator) ([]byte, error) {
	e.brokerSequence = 1 // the encoder would omit 0
	reply, err := messages.NewAPRep(sessionKey, messages.EncAPRepPart{
		CTime: proof.CTime, Cusec: proof.Cusec, SequenceNumber: int64(e.brokerSequence),
	})
	if err != nil {
		return nil, err
	}
	message, err := reply.Marshal()
	e.next = e.offerLayers
	return frame(replyToken, message), err
}

func (e *Exchange) offerLayers(token []byte) ([]byte, error) {
	if len(token) > 0 {
		return nil, errors.New("the client's response to mutual authentication is not empty")
	}
	e.next = e.acceptLayer
	return fromBroker.wrap(e.key, e.brokerSequence, []byte(onlyNoLayer))
}

func (e *Exchange) acceptLayer(token []byte) ([]byte, error) {
	choice, sequence, err := fromClient.unwrap(e.key, token)
	if err != nil {
		return nil, err
	}
	switch id := string(choice[len(onlyNoLayer):]); {
	case e.flags&(flagReplay|flagSequence) != 0 && sequence != e.clientSequence: // franz-go omits the flags, and always sends 0
		return nil, errors.New("the security layer message has a wrong sequence number")
	case choice[0] != layerNone:
		return nil, errors.New("the client requires a SASL security layer; use SASL_SSL to protect the connection")
	case !e.allowsAuthorizationID(id):
		return nil, fmt.Errorf("the authorization ID %.100q differs from the authenticated principal", id)
	}
	return nil, nil
}

// allowsAuthorizationID reports whether an ID requests no other identity than the authenticated one. The ID never
// affects the user name. Kafka ignores it, so clients fill it in different ways.
func (e *Exchange) allowsAuthorizationID(id string) bool {
	service := e.acceptor.service
	host, hasService := strings.CutPrefix(id, e.acceptor.ServiceName()+"@")
	switch {
	case id == "" || id == e.user:
	case strings.EqualFold(id, e.client): // Java; Active Directory may have changed the case in the ticket
	case hasService && host != service.realm: // kafka-python and aiokafka name the broker
	case id == service.String() || id+"@"+service.realm == service.String(): // kafka-python with sasl_kerberos_name
	case strings.HasSuffix(id, "\x00"): // librdkafka on Windows sends the logon name, which can differ from the principal
	default:
		return false
	}
	return true
}
