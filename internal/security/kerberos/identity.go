package kerberos

import (
	"cmp"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/oiweiwei/gokrb5.fork/v9/keytab"
	"github.com/oiweiwei/gokrb5.fork/v9/messages"
	"github.com/oiweiwei/gokrb5.fork/v9/types"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/security/kerberos/krb5conf"
)

// ticket is a ticket as its client holds it.
type ticket struct {
	client, service principal
	requested       principal // only from a cache; see cacheEntry
	sealed          messages.Ticket
	key             types.EncryptionKey
	expires         time.Time
}

// identity is the content of a client's files. It has either keys or cached tickets.
type identity struct {
	principal principal
	config    *krb5conf.Config
	permitted enctypes
	keys      []types.EncryptionKey // the newest first
	failover  *failover             // of the Client
	logins    *Logins
	cached    []*ticket // not expired
}

func loadIdentity(o ClientOptions, kdcs *failover) (*identity, error) {
	config, err := krb5conf.Load(o.FS, o.ConfigFiles)
	if err != nil {
		return nil, fmt.Errorf("cannot read the Kerberos configuration: %w", err)
	}
	id := &identity{config: config, failover: kdcs, logins: o.Logins, permitted: permittedEnctypes(config.PermittedEnctypes)}
	if o.Keytab == "" && o.UseKeytab {
		o.Keytab = id.defaultKeytab(o.FS)
	}
	if o.Keytab == "" {
		return id, id.loadCache(o)
	}
	if !o.MayUseCache {
		return id, id.loadKeytab(o)
	}
	fromCache := *id
	switch keytabErr, cacheErr := id.loadKeytab(o), fromCache.loadCache(o); {
	case keytabErr != nil && cacheErr != nil:
		return nil, fmt.Errorf("%w, and %w", keytabErr, cacheErr)
	case keytabErr != nil:
		return &fromCache, nil
	}
	// As in Java, the keytab is needed only without this ticket, so it may be outdated.
	home := id.principal.realm
	if granting := fromCache.cachedTicket(grantingService(home, home)); id.permits(granting) {
		fromCache.cached = []*ticket{granting} // a broker may have lost the key of a cached service ticket
		return &fromCache, nil
	}
	return id, nil
}

// choosePrincipal selects the configured principal, or else the first one in a file.
func (id *identity) choosePrincipal(configured string, first principal) (err error) {
	id.principal = first
	if configured != "" {
		id.principal, err = parsePrincipal(configured, cmp.Or(id.config.DefaultRealm, first.realm))
	}
	return err
}

// defaultKeytab returns the keytab that Java uses if the login module names none.
func (id *identity) defaultKeytab(fsys vfs.FS) string {
	home, _ := os.UserHomeDir() // without one, Java also uses the working directory
	name := filepath.Join(home, "krb5.keytab")
	for _, name = range id.config.DefaultKeytabs {
		if _, err := fsys.Stat(filePath(name)); err == nil {
			break
		}
	}
	return name
}

func (id *identity) loadKeytab(o ClientOptions) error {
	content, err := readKeytab(o.FS, o.Keytab)
	if err != nil {
		return err
	}
	entries, err := parseKeytab(o.Keytab, content)
	if err != nil {
		return err
	}
	if err := id.choosePrincipal(o.Principal, ownerOf(entries[0])); err != nil {
		return err
	}
	entries, err = keysOf(id.principal, o.Keytab, entries, id.permitted)
	for i, entry := range entries {
		// A service can try several keys with version 0, but a client presents only one. As in Java, it is the last.
		replaces := func(later keytab.Entry) bool {
			return later.KVNO == entry.KVNO && later.Key.KeyType == entry.Key.KeyType
		}
		if !slices.ContainsFunc(entries[i+1:], replaces) {
			id.keys = append(id.keys, entry.Key)
		}
	}
	return err
}

// cacheType returns the type of a ticket cache, such as KEYRING, or "" for a file.
func cacheType(name string) string {
	kind, _, found := strings.Cut(filePath(name), ":")
	if !found || len(kind) == 1 || strings.Contains(kind, "/") { // one letter is a drive
		return ""
	}
	return kind
}

// defaultCache returns the cache that kinit writes. If that is not a file, users of Java keep one in the usual place.
func (id *identity) defaultCache(fsys vfs.FS) string {
	uid := strconv.Itoa(os.Getuid())
	usual := "/tmp/krb5cc_" + uid
	parameters := []string{"%{uid}", uid, "%{euid}", uid, "%{USERID}", uid, "%{TEMP}", os.TempDir(), "%{null}", ""}
	if current, err := user.Current(); err == nil {
		parameters = append(parameters, "%{username}", current.Username)
	}
	configured := strings.NewReplacer(parameters...).Replace(id.config.DefaultCache)
	if _, err := fsys.Stat(usual); err == nil && cacheType(configured) != "" {
		return usual
	}
	return cmp.Or(configured, usual)
}

func (id *identity) loadCache(o ClientOptions) error {
	const advice = "run kinit, or configure a keytab"
	path := filePath(cmp.Or(o.TicketCache, id.defaultCache(o.FS)))
	if kind := cacheType(path); kind != "" {
		return fmt.Errorf("ticket caches of type %s are not supported; set KRB5CCNAME=FILE:/path and %s", kind, advice)
	}
	content, err := vfs.ReadNamed(o.FS, path, maxFileSize)
	if err != nil {
		return fmt.Errorf("cannot read the ticket cache: %w; %s", err, advice)
	}
	owner, entries, isWhole := parseCache(content)
	if !isWhole && len(entries) == 0 {
		return fmt.Errorf("%s is corrupt or not a ticket cache; %s", path, advice)
	}
	if err := id.choosePrincipal(o.Principal, owner); err != nil {
		return err
	}
	for _, entry := range entries {
		t := &ticket{client: entry.client, requested: entry.requested, key: entry.key, expires: entry.expires}
		if t.client.equal(id.principal) && !entry.userToUser && time.Now().Before(t.expires) && decode(t.sealed.Unmarshal, entry.sealed) == nil {
			t.service = principal{t.sealed.SName.NameString, t.sealed.Realm}
			id.cached = append(id.cached, t)
		}
	}
	if len(id.cached) == 0 {
		return fmt.Errorf("the ticket cache %s has no unexpired ticket of %s; %s", path, id.principal, advice)
	}
	return nil
}

// cachedTicket returns the cache's latest ticket for a service, or nil. It prefers a session key of a permitted type.
func (id *identity) cachedTicket(service principal) (latest *ticket) {
	for _, t := range id.cached {
		referred := t.requested.equal(service) && slices.Equal(t.service.components, service.components)
		if (t.service.equal(service) || referred) && (id.permits(t) || !id.permits(latest)) {
			latest = t
		}
	}
	return latest
}

// permits reports whether there is a ticket, and its session key has a permitted type.
func (id *identity) permits(t *ticket) bool {
	return t != nil && slices.Contains(id.permitted, t.key.KeyType)
}
