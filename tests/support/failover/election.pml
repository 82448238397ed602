/* One early release among three PostgreSQL nodes under Patroni, and the elections that follow it.

   Any step may be delayed for ever, which covers cuts and freezes. A log is a set of records, one bit each. A
   promotion writes a record too, and starts a new timeline. Node 0 is the first primary.

   Assumed, as without early failover:
   - A primary has stopped when its lease would have ended, counted from the last renewal that it believed.
   - An election that the fence does not bind is won by a node that has all acknowledged commits. This is not
     assumed of the deposed primary, whose position on the old timeline may be the highest.
   An election that the fence binds may be won by any node, whatever the list of voters says.

   etcd has two known faults. A linearizable read may return an earlier state, and the renewal of a revoked lease
   may succeed. Only what passes through its Raft log is trusted: transactions with a write, and revocations.

   Each WITHOUT_ macro removes one safeguard. */

#define NOBODY 3
#define KEY_CHANGES 2 /* that a Patroni may have left to read; their total is not limited */
#define WRITES 1 /* besides the records of promotions, which are acknowledged like commits */
#define PROMOTIONS 2

#define leader (history[now_at])
#define has(node, records) (((records) & ~wal[node]) == 0)
#define is_stray(node) (is_primary[node] && leader != node)
#define is_deposed(node) (node == 0 && has_successor && timeline[0] == released_timeline)
#define is_bound(node) (is_early_election || is_deposed(node) && !WITHOUT_BINDING_THE_DEPOSED)
/* The fence may read the state before the release, but records its permit only if the key has not changed since. */
#define reads_stale_key(node) (node == 0 && WITHOUT_COMPARING_REVISIONS)
#define vouches(peer) (!is_primary[peer] && (has(me, wal[peer]) || WITHOUT_COMPARISON) && \
    (upstream[peer] == me || WITHOUT_STREAMING && upstream[peer] == NOBODY))

mtype = { before_release, window_open, window_closed };

/* PostgreSQL */
byte wal[3], timeline[3], upstream[3], acknowledged, writes, promotions;
bool is_primary[3], outlives_lease;

/* The values of the leader key, and how far each Patroni has read them */
byte history[KEY_CHANGES + 1], now_at, read_to[3], index;

/* Watchers and fence */
mtype phase = before_release;
byte released_timeline;
bool was_followed, is_revoked, has_successor, is_excluded, is_early_election, is_repeated, may_promote, has_led[3];

inline set_leader(node) {
    now_at++;
    history[now_at] = node;
    is_early_election = node != NOBODY && phase == window_open;
    is_repeated = is_early_election && has_led[node];
    if
    :: is_early_election -> has_led[node] = true
    :: else
    fi
}

/* Values that all have read are dropped, which keeps the number of states small. */
inline read(position) {
    read_to[me] = position;
    do
    :: read_to[0] > 0 && read_to[1] > 0 && read_to[2] > 0 ->
        for (index : 1 .. now_at) { history[index - 1] = history[index] }
        history[now_at] = 0;
        now_at--; read_to[0]--; read_to[1]--; read_to[2]--
    :: else -> break
    od;
    index = 0
}

inline follow(node) {
    is_primary[me] = false;
    is_promoting = false;
    upstream[me] = (node == me -> NOBODY : node)
}

proctype host(byte me) {
    bool is_promoting;
    do
    /* A write */
    :: d_step { is_primary[me] && writes < WRITES ->
        wal[me] = wal[me] | 1 << (writes + promotions);
        writes++ }

    /* Replication, also from another standby. A voter's copy acknowledges a commit. Any primary may change the
       voters between any two steps, even without the key, but strict mode never lets it commit alone. */
    :: atomic { upstream[me] != NOBODY && has(upstream[me], wal[me]) ->
        wal[me] = wal[upstream[me]];
        timeline[me] = timeline[upstream[me]];
        if
        :: is_primary[upstream[me]] ->
            assert(has(me, acknowledged));
            acknowledged = wal[me]
        :: skip /* not a voter now */
        fi }
    :: d_step { is_primary[me] && WITHOUT_STRICT_MODE -> acknowledged = acknowledged | wal[me] }

    /* A restart keeps the log and the key. Patroni forgets that it wanted to stay out of elections. */
    :: d_step { read(now_at); follow(leader) }

    /* Patroni acts on the next value of the key. A primary may be too slow to act on any. */
    :: d_step { read_to[me] < now_at -> read(read_to[me] + 1); follow(history[read_to[me]]) }
    :: d_step { read_to[me] < now_at && is_primary[me] -> read(now_at) }
    :: d_step { history[read_to[me]] == NOBODY && me != 0 && is_primary[0] -> follow(0) } /* failsafe mode */

    /* A stale read, at a start or after a broken watch, names the first primary again. */
    :: d_step { me != 0 && leader != me && WITHOUT_READING_THROUGH_THE_LOG -> follow(0) }

    /* The old primary renews its revoked lease, and feeds its watchdog. */
    :: d_step { me == 0 && is_stray(me) && is_revoked && phase == window_open && WITHOUT_CONFIRMING_RENEWALS ->
        outlives_lease = true }

    /* pg_rewind, which Patroni never runs from a leader that it knows only through failsafe mode */
    :: d_step { upstream[me] != NOBODY && is_primary[upstream[me]] && !has(upstream[me], wal[me]) &&
            history[read_to[me]] == upstream[me] ->
        assert(has(upstream[me], acknowledged));
        wal[me] = wal[upstream[me]];
        timeline[me] = timeline[upstream[me]] }

    /* An election. A primary that takes the key does not pass the fence. */
    :: d_step { leader == NOBODY && now_at < KEY_CHANGES && (me != 0 || !is_excluded) &&
            (phase == window_open || has(me, acknowledged) || is_deposed(me)) ->
        set_leader(me);
        read(now_at) }

    /* The fence. Its permission lasts as long as the key. */
    :: d_step { leader == me && !is_primary[me] && (is_revoked || phase == before_release) &&
            (may_promote || !is_bound(me) || WITHOUT_FENCE || reads_stale_key(me) ||
                (!is_repeated || WITHOUT_SINGLE_ATTEMPT) && (vouches((me + 1) % 3) || vouches((me + 2) % 3))) ->
        may_promote = true;
        is_promoting = true;
        was_followed = false;
        has_successor = me != 0;
        is_excluded = has_successor && !WITHOUT_EXCLUDING_THE_DEPOSED }

    :: d_step { is_promoting && promotions < PROMOTIONS ->
        assert(has(me, acknowledged));
        follow(NOBODY);
        is_primary[me] = true;
        wal[me] = wal[me] | 1 << (writes + promotions);
        promotions++;
        timeline[me] = promotions }

    /* A node that is not the primary gives the key up, or its lease ends */
    :: d_step { leader == me && !is_primary[me] && !is_promoting && phase != before_release &&
            now_at < KEY_CHANGES ->
        set_leader(NOBODY);
        may_promote = false;
        read(now_at) }
    od
}

proctype watchers() {
    do
    :: d_step { phase == before_release && is_primary[0] && upstream[1] == 0 && upstream[2] == 0 &&
            timeline[1] == timeline[0] && timeline[2] == timeline[0] ->
        was_followed = true }

    /* The release, which may be a false alarm */
    :: d_step { phase == before_release && (was_followed || WITHOUT_FOLLOWING) ->
        set_leader(NOBODY);
        may_promote = false;
        was_followed = false;
        phase = window_open;
        released_timeline = timeline[0] }

    :: d_step { phase == window_open && !is_revoked -> is_revoked = true }
    /* The old primary may have taken the key again, with the lease that is revoked. */
    :: d_step { phase == window_open && !is_revoked && leader == 0 && now_at < KEY_CHANGES ->
        set_leader(NOBODY);
        is_revoked = true }

    :: d_step { timeline[0] > released_timeline || phase == window_closed -> is_excluded = false }

    :: d_step { phase == window_open && is_revoked && (!is_stray(0) || outlives_lease) ->
        phase = window_closed;
        has_led[0] = false; has_led[1] = false; has_led[2] = false }
    od
}

init {
    atomic {
        is_primary[0] = true;
        upstream[0] = NOBODY;
        run host(0); run host(1); run host(2); run watchers()
    }
}
