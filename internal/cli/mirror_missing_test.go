package cli

import "testing"

// startStandby returns a source with the topic orders, and a node that has copied it. Each knows the other as dr.
func startStandby(t *testing.T, pairs ...string) (source, standby mirroring) {
	source, standby = startMirroring(t, "PLAINTEXT", pairs...), startMirroring(t, "PLAINTEXT", pairs...)
	source.expect(0, "", "topic create orders")
	source.expect(0, "", "produce orders one")
	source.setSource("dr", standby.at["PLAINTEXT"])
	standby.setSource("dr", source.at["PLAINTEXT"])
	standby.expect(0, "", "mirror create dr")
	standby.await(0, "^one\n$", "consume orders")
	return source, standby
}

func expectNewTopicsToFollow(source, standby mirroring) {
	source.t.Helper()
	standby.expect(0, ` active `, "mirror list")
	source.expect(0, "", "topic create later")
	standby.await(0, "later +mirroring", "mirror describe dr later")
}

func TestTheDeletionOfAMirrorWarnsOfItsLateWrites(t *testing.T) {
	t.Parallel()
	a, b := startStandby(t)
	b.expect(0, "", "mirror failover dr --yes")
	a.expect(0, "", "produce orders late")
	b.await(3, "late-writes: topic orders", "mirror describe dr")
	b.expect(0, "the source has records that this cluster lacks, at least in orders", "mirror delete dr")
}

func TestAPromotionThatOnlyClosesNamesTheTopicsWithoutACopy(t *testing.T) {
	t.Parallel()
	a, b := startStandby(t)
	b.expect(0, "", "topic create taken")
	a.expect(0, "", "topic create taken")
	b.expect(0, "", "mirror promote dr orders")
	for range 2 {
		b.expect(3, "(?s)topic taken: .*not mirrored: 1 selected topic", "mirror promote dr")
	}
	b.expect(0, "", "mirror alter dr --exclude-topics taken")
	b.expect(0, "", "mirror promote dr")

	b.setSource("dr", b.at["PLAINTEXT"])
	b.await(0, "cannot check whether the source has topics without a copy", "mirror promote dr")
}

func TestCancelingTheLastPromotionReopensTheMirror(t *testing.T) {
	t.Parallel()
	a, b := startStandby(t)
	b.setSource("dr", a.at["PLAINTEXT"], "security.protocol=SSL") // blocks the promotion
	b.await(3, "  error: ", "mirror describe dr")
	b.await(1, "not finished", "mirror promote dr --timeout 1s")
	b.expect(0, ` closed `, "mirror list")
	b.expect(0, "resumed orders", "mirror resume dr orders")
	b.setSource("dr", a.at["PLAINTEXT"])
	expectNewTopicsToFollow(a, b)
}

func TestResumeReopensAMirrorWithoutTopics(t *testing.T) {
	t.Parallel()
	a, b := startStandby(t)
	b.expect(0, "", "mirror pause dr")
	b.expect(0, "", "mirror failover dr --yes")
	a.expect(0, "", "topic delete orders --yes")
	b.expect(0, "", "topic delete orders --yes")
	b.expect(0, "", "mirror resume dr")
	b.expect(0, "mirror dr stays closed.*mirror resume dr", "mirror undo dr --accept")
	b.expect(0, "^resumed mirror dr\n$", "mirror resume dr")
	expectNewTopicsToFollow(a, b)
}

func TestResyncCopiesATopicThatWasRecreatedDuringADrill(t *testing.T) {
	t.Parallel()
	a, b := startStandby(t)
	b.expect(0, "", "mirror failover dr --yes")
	a.expect(0, "", "topic delete orders --yes")
	a.expect(0, "", "topic create orders")
	a.expect(0, "", "produce orders new")
	b.expect(3, "delete this one, and run 'chronik-server mirror resync'", "mirror undo dr --accept")
	b.expect(0, "", "topic delete orders --yes")
	b.await(0, "deleted: topic orders", "mirror describe dr")
	b.expect(0, "being copied again", "mirror resync dr orders --accept")
	b.await(0, "^new\n$", "consume orders")
	expectNewTopicsToFollow(a, b)
}

func TestALaterFailbackAdvisesAResyncAfterADeletion(t *testing.T) {
	t.Parallel()
	a, b := startStandby(t)
	b.expect(0, "", "mirror failover dr --yes")
	a.expect(0, "", "mirror reverse dr --accept")
	a.await(0, `orders +mirroring +\S+ +1 +0 +\ds`, "mirror describe dr")
	a.expect(0, "", "mirror failover dr --yes")
	a.expect(0, "", "topic alter orders -c cleanup.policy=compact")
	a.expect(0, "", "topic alter orders -c cleanup.policy=delete")

	const resync = "run 'chronik-server mirror resync dr orders --accept'"
	b.expect(3, "delete it here to copy it from the start; after its deletion, "+resync, "mirror reverse dr --accept")
	b.expect(0, "", "topic delete orders --yes")
	b.expect(3, "orders is not reversed: it was deleted here after its cutover.*"+resync, "mirror reverse dr --accept")
	b.await(0, "deleted: topic orders", "mirror describe dr")
	b.expect(0, "warning: topic orders: it was deleted here", "mirror failover dr --yes")
	b.expect(0, "", "mirror resync dr orders --accept")
	b.await(0, "^one\n$", "consume orders")
}

func TestVerifyFindsRecordsInPartitionsWithoutACopy(t *testing.T) {
	t.Parallel()
	a, b := startStandby(t)
	b.expect(0, "", "mirror failover dr --yes")
	a.expect(0, "", "topic add-partitions orders --to 3")
	b.await(0, "no differences", "mirror verify dr")
	a.expect(0, "", "produce orders -p 1 x y")
	const missing = "orders-1: the source has 2 offsets in this partition, which had no copy at the cutover\n.*: 1 difference\n"
	b.await(3, missing, "mirror verify dr")
	b.expect(0, "", "topic add-partitions orders --to 3")
	b.await(3, missing, "mirror verify dr")
}

func TestAMirrorNotesTheACLsOfInternalTopics(t *testing.T) {
	t.Parallel()
	a, b := startStandby(t, "authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users", "User:ANONYMOUS")
	const grant = "acl create --allow monitor --operation read --topic __consumer_offsets"
	a.expect(0, "", grant)
	b.expect(0, "", "mirror alter dr --acls")
	b.await(0, "not-copied: the ACL .*__consumer_offsets.* is not copied, because the topic is internal", "mirror describe dr")
	b.expect(0, "", grant)
	b.await(0, "^mirror dr .*\ntopics:", "mirror describe dr")
}

func TestAPromotionDoesNotCloseAMirrorWithOutdatedQuotas(t *testing.T) {
	t.Parallel()
	a, b := startStandby(t)
	b.expect(0, "", "mirror alter dr --quotas")
	b.expect(0, "", "mirror promote dr orders")
	b.setSource("dr", b.at["PLAINTEXT"])
	b.await(3, "  error: ", "mirror describe dr")
	a.expect(0, "", "quota set --user shop producer_byte_rate=1000")
	b.expect(1, "nothing was changed: .*--acls=false --quotas=false", "mirror promote dr")
	b.setSource("dr", a.at["PLAINTEXT"])
	b.await(0, "", "mirror promote dr")
	b.expect(0, "1000", "quota list")
}

func TestLateWritesEndAfterTheLastTopicIsDeleted(t *testing.T) {
	t.Parallel()
	a, b := startStandby(t)
	b.expect(0, "", "mirror failover dr --yes")
	a.expect(0, "", "topic create later")
	a.expect(0, "", "produce later one")
	b.await(3, "late-writes: topic later", "mirror describe dr")
	b.expect(0, "", "topic delete orders --yes")
	a.expect(0, "", "topic delete later --yes")
	b.await(0, "", "mirror describe dr")
}

func TestAPromotionThatOnlyClosesCopiesTheLatestChanges(t *testing.T) {
	t.Parallel()
	a, b := startStandby(t, "mirror.sync.interval.ms", "3000")
	a.expect(0, "", "quota set --user shop producer_byte_rate=1000")
	b.expect(0, "", "mirror promote dr orders")
	b.expect(0, "", "mirror alter dr --quotas")
	b.await(0, "1000", "quota list")
	a.expect(0, "", "quota set --user shop producer_byte_rate=2000")
	b.expect(0, "", "mirror promote dr")
	b.expect(0, "2000", "quota list")
}

func TestACutoverNamesAGroupSettingBeyondTheLocalLimits(t *testing.T) {
	t.Parallel()
	a, b := startMirroring(t, "PLAINTEXT", "group.share.max.delivery.count.limit", "20"), startMirroring(t, "PLAINTEXT")
	a.expect(0, "", "topic create orders")
	a.expect(0, "", "config set --group workers share.delivery.count.limit=20")
	b.setSource("dr", a.at["PLAINTEXT"])
	b.expect(0, "", "mirror create dr")
	b.await(0, "orders +mirroring", "mirror describe dr")
	b.expect(0, "warning: group workers: .*group.share.max.delivery.count.limit", "mirror promote dr")
}

func TestAFailoverNamesWhatWasNotCopiedBeforeTheOutage(t *testing.T) {
	t.Parallel()
	a, b := startStandby(t, "authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found", "true")
	a.expect(0, "", "acl create --allow ANONYMOUS --operation read --group workers")
	a.expect(0, "", "group reset workers --share --topic orders --to-earliest --execute")
	const denied = "group workers: the group's configuration is not copied"
	b.await(0, denied, "mirror describe dr")
	b.setSource("dr", b.at["PLAINTEXT"])
	b.await(3, "  error: the source's addresses", "mirror describe dr")
	b.expect(0, "warning: "+denied, "mirror failover dr --yes")
}

func TestAFailoverOfOneTopicNamesAnotherThatHoldsItsOffsets(t *testing.T) {
	t.Parallel()
	a, b := startStandby(t)
	a.expect(0, "", "topic create results")
	b.await(0, `results +mirroring +\S+ +1 +0 +\ds`, "mirror describe dr")
	b.expect(0, "", "mirror pause dr results")
	a.expect(0, "", "topic add-partitions results --to 2")
	a.expect(0, "", "produce results -p 1 one")
	a.expect(0, "", "group reset shop --topic orders --to-earliest --execute")
	b.await(0, "offsets-held: topic results", "mirror describe dr")
	b.expect(0, "warning: topic results: the offsets of all groups wait", "mirror failover dr orders --yes")
}

func TestAFailoverNamesACopyThatWasDeletedWithoutTheSource(t *testing.T) {
	t.Parallel()
	_, b := startStandby(t)
	b.setSource("dr", b.at["PLAINTEXT"])
	b.await(3, "  error: the source's addresses", "mirror describe dr")
	b.expect(0, "", "topic delete orders --yes")
	const deleted = "topic orders: its copy was deleted here"
	b.await(3, deleted, "mirror describe dr")
	b.expect(0, "warning: "+deleted, "mirror failover dr --yes")
}

func TestResyncCopiesTheTopicsThatAClosedMirrorLacks(t *testing.T) {
	t.Parallel()
	a, b := startStandby(t)
	a.expect(0, "", "topic create other")
	b.await(0, "other +mirroring", "mirror describe dr other")
	b.expect(0, "", "mirror promote dr other")
	b.expect(0, "", "mirror pause dr orders")
	b.expect(3, "still read-only: orders", "mirror promote dr")
	b.expect(0, "", "topic delete orders --yes")
	b.await(0, "not-copied: topic orders: .*mirror resync", "mirror describe dr")
	b.expect(0, "warning: topic orders: ", "mirror failover dr --yes")

	a.expect(0, "", "topic create new")
	b.expect(3, "typo", "mirror resync dr orders typo --accept")
	b.expect(0, "topic orders has no copy", "mirror resync dr orders")
	b.expect(0, ` closed `, "mirror list")
	b.expect(0, "topic orders is being copied again", "mirror resync dr new orders --accept")
	b.await(0, "^one\n$", "consume orders")
	expectNewTopicsToFollow(a, b)
}

func TestResyncCopiesAllTopicsThatWereJustDeleted(t *testing.T) {
	t.Parallel()
	a, b := startStandby(t)
	a.expect(0, "", "topic create other")
	b.await(0, "other +mirroring", "mirror describe dr other")
	b.expect(0, "", "mirror failover dr --yes")
	b.expect(0, "", "topic delete orders other --yes")
	b.expect(0, "topic other is being copied again", "mirror resync dr orders other --accept")
	b.await(0, "orders +mirroring.*\nother +mirroring", "mirror describe dr")
}

func TestResyncWarnsOfAPausedMirror(t *testing.T) {
	t.Parallel()
	_, b := startStandby(t)
	b.expect(0, "", "mirror pause dr")
	b.expect(0, "", "mirror failover dr --yes")
	b.expect(0, "", "topic delete orders --yes")
	b.expect(0, "mirror dr is paused, and copies nothing until", "mirror resync dr orders --accept")
}

func TestACutoverAfterAFailbackNamesTheGroupsThatTheStandbyLacks(t *testing.T) {
	t.Parallel()
	for _, cutover := range []string{"mirror promote dr", "mirror failover dr --yes"} {
		t.Run(cutover, func(t *testing.T) {
			t.Parallel()
			a, b := startStandby(t)
			b.expect(0, "", "mirror failover dr --yes")
			a.expect(0, "^one\n$", "consume orders -g billing")
			a.expect(0, "", "mirror reverse dr --accept")
			a.await(0, "deleted: group billing", "mirror describe dr")
			a.expect(0, "warning: these groups keep offsets here that the source lacks: billing;", cutover)
		})
	}
}

func TestThePreviewOfAFailbackNamesTheGroupsThatKeepTheirOffsets(t *testing.T) {
	t.Parallel()
	a, b := startStandby(t)
	a.expect(0, "", "topic create payments")
	a.expect(0, "", "produce payments paid")
	a.expect(0, "", "consume orders -g copied")
	a.expect(0, "", "consume orders -g partly-copied")
	a.expect(0, "", "group reset copied-workers --share --topic orders --to-latest --execute")
	b.await(0, "^paid\n$", "consume payments")
	for _, group := range []string{"copied", "partly-copied", "copied-workers"} {
		b.await(0, `orders +0 +1 +1 `, "group describe "+group)
	}
	b.expect(0, "", "mirror failover dr --yes")
	a.expect(0, "", "consume orders -g billing")
	a.expect(0, "", "consume payments -g partly-copied")
	a.expect(0, "", "group reset workers --share --topic orders --to-latest --execute")
	a.expect(0, "", "group reset idle-workers --share --topic orders --to-earliest --execute")
	a.expect(0, `payments-0 .*\nNothing was changed`, "mirror reverse dr") // no result is lost

	a.expect(0, "", "produce payments late")
	a.expect(0, "results are discarded: billing, partly-copied, workers;", "mirror reverse dr")
	a.expect(0, "results are discarded: billing, copied, partly-copied, workers;", "mirror reverse dr --exclude-groups copied")
}

func TestASourceThatHasDeletedMostTopicsStillDeletesQuotas(t *testing.T) {
	t.Parallel()
	a, b := startStandby(t)
	a.expect(0, "", "quota set --user alice producer_byte_rate=1000")
	b.expect(0, "", "mirror alter dr --quotas")
	b.await(0, "alice", "quota list")
	for _, topic := range []string{"payments", "refunds"} {
		a.expect(0, "", "topic create "+topic)
		b.await(0, topic+" +mirroring", "mirror describe dr")
	}
	a.expect(0, "", "topic delete payments refunds --yes")
	a.expect(0, "", "quota delete --user alice producer_byte_rate")
	b.await(0, `\A\[\]`, "quota list --format json")
}

func TestAFailbackWithoutTheStandbysMirrorWarnsOfNewTopics(t *testing.T) {
	t.Parallel()
	a, b := startStandby(t)
	b.expect(0, "", "mirror failover dr --yes")
	b.expect(0, "", "mirror delete dr")
	b.expect(0, "", "topic create fresh")
	b.expect(0, "", "produce fresh new")
	a.expect(0, "warning: mirror dr copies none of the other cluster's new topics", "mirror reverse dr --accept")
	a.expect(0, "", "mirror alter dr --topics .*")
	a.await(0, "^new\n$", "consume fresh")
}
