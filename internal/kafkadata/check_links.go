package kafkadata

import (
	"cmp"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// CheckLinks blocks the import if a symbolic link or a mount point would break when Kafka's files move to
// kafka.original. A listing omits a broken link, so its records would be lost without an error. fsys is the file system
// of Check without any wrapper.
func (p *Plan) CheckLinks(fsys vfs.FS) error {
	lister, ok := fsys.(vfs.RedirectLister)
	if !ok || len(p.dirs) == 0 {
		return nil
	}
	var errs []error
	for _, dir := range p.options.All() {
		errs = append(errs, p.checkEntryLinks(lister, dir))
	}
	metadataLog, err := metadataLogDir(p.fs, p.options.Dirs)
	if err == nil {
		err = p.checkFileLinks(lister, metadataLog)
	}
	errs = append(errs, err)
	for _, l := range p.logs {
		errs = append(errs, p.checkFileLinks(lister, l.dir))
	}
	// Check has reported the directories that are missing or denied.
	return cmp.Or(slices.DeleteFunc(errs, func(err error) bool { return errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) })...)
}

// checkEntryLinks checks the entries of a data directory that the import moves or replaces.
func (p *Plan) checkEntryLinks(lister vfs.RedirectLister, dir string) error {
	redirects, err := lister.Redirects(dir)
	if len(redirects) == 0 {
		return err
	}
	moved, err := brokerEntries(p.fs, dir)
	for _, r := range redirects {
		topic, _, isLog := datadir.ParseLogName(r.Name)
		_, hasTopic := p.image().TopicIDs[topic]
		needed := isLog && hasTopic || brokerFile.MatchString(r.Name) ||
			slices.ContainsFunc(moved, func(e vfs.FileInfo) bool { return e.Name == r.Name })
		switch path := filepath.Join(dir, r.Name); {
		case r.Target == "" && (needed || r.Name == metaName):
			p.Findings.block(path, "it is a mount point, which the import cannot move",
				"move its content to the directory's own volume, or into another directory of log.dirs")
		case needed:
			p.Findings.block(path, "it is a symbolic link to "+r.Target, "replace the link with its target")
		}
	}
	return err
}

// checkFileLinks checks the files of a log. The import copies the target of an absolute link.
func (p *Plan) checkFileLinks(lister vfs.RedirectLister, dir string) error {
	redirects, err := lister.Redirects(dir)
	var dangling, relative []string
	for _, r := range redirects {
		switch {
		case r.Target == "" || !logFile.MatchString(r.Name) && filepath.Ext(r.Name) != ".checkpoint":
		case r.Dangling:
			dangling = append(dangling, r.Name)
		case !filepath.IsAbs(r.Target):
			relative = append(relative, r.Name)
		}
	}
	if len(dangling) > 0 {
		p.Findings.block(dir, "the targets of these symbolic links are missing: "+examples(dangling),
			"mount the targets, or correct the links; to abandon their records, delete the links")
	}
	if len(relative) > 0 {
		p.Findings.block(dir, "these symbolic links are relative, so they would break when the import moves the log: "+examples(relative),
			"replace each with its target, or with a link to the absolute path")
	}
	return err
}
