----------------------------- MODULE ShardLease -----------------------------
(* A server leases one shard to one worker at a time.                        *)
(*                                                                           *)
(* Worker A is modelled in full. Its messages take any time, it may pause    *)
(* for any time, and it may abandon a connection and open another. Worker B  *)
(* stands for all other workers, and acts as early as it can: its messages   *)
(* take no time. The server may end a session at any time without A learning *)
(* of it, which covers silence, partitions and a release that is overdue.    *)
(* A restart of the server is a failover.                                    *)
(*                                                                           *)
(* Timers count down in ticks of true time. The model assumes that the       *)
(* server's margin covers the drift of A's clock, so both use Lease.         *)
EXTENDS Naturals, Sequences

CONSTANTS Lease,          \* the lease period, in ticks
          ConnectionsMax, \* how many connections A opens
          NumberMax,      \* the highest lease number
          AppendsMax, FailoversMax,
          Bug

VARIABLES links,     \* A's connections, with the messages in flight and the server's session
          a,         \* worker A: its connection, its lease, what it has read, its right to act
          b,         \* worker B: its lease, and what it has read
          table,     \* the lease in the primary's memory
          pending,   \* the primary's uncommitted log entries
          recorded,  \* the last committed lease record
          history,   \* how many appends of workers are committed
          failovers,
          broken     \* the properties that a past step has violated

vars == <<links, a, b, table, pending, recorded, history, failovers, broken>>

QueueMax == 2
None == 0                     \* no connection, or no lease
SessionB == ConnectionsMax + 1
Free(number) ==
    [holder |-> "", number |-> number, session |-> None, sent |-> FALSE, reserved |-> 0]
Detached == [link |-> None, lease |-> None, owns |-> FALSE, seen |-> 0, right |-> 0]
NoLease == [lease |-> None, seen |-> 0]
Ended == [state |-> "ended", up |-> <<>>, down |-> <<>>, lapse |-> 0]

Message(kind, number, seen) ==
    [kind |-> kind, number |-> number, seen |-> seen, left |-> 0, stale |-> FALSE]
Has(queue, kind) == \E i \in DOMAIN queue : queue[i].kind = kind
IsSession(c) == links[c].state \in {"admitted", "joined"}
Less(ticks) == IF ticks = 0 THEN 0 ELSE ticks - 1

Init ==
    /\ links = <<>> /\ a = Detached /\ b = NoLease
    /\ table = Free(0) /\ pending = <<>> /\ recorded = [holder |-> "", number |-> 0]
    /\ history = 0 /\ failovers = 0 /\ broken = {}

Tick ==
    LET Aged(queue) == [i \in DOMAIN queue |-> [queue[i] EXCEPT !.left = Less(@)]]
    IN /\ links' = [c \in DOMAIN links |->
            [links[c] EXCEPT !.lapse = Less(@), !.up = Aged(@), !.down = Aged(@)]]
       /\ a' = [a EXCEPT !.right = Less(@)]
       /\ table' = [table EXCEPT !.reserved = Less(@)]
       /\ UNCHANGED <<b, pending, recorded, history, failovers, broken>>

-----------------------------------------------------------------------------
(* Worker A                                                                  *)

(* A connects to the server that is the primary, or to the next one.         *)
Connect ==
    /\ a.link = None /\ Len(links) < ConnectionsMax
    /\ links' = Append(links, [Ended EXCEPT !.state = "connected", !.lapse = Lease])
    /\ a' = [a EXCEPT !.link = Len(links) + 1]
    /\ UNCHANGED <<b, table, pending, recorded, history, failovers, broken>>

(* A gives up its lease and its right to act before it closes a connection.  *)
(* What it has sent may still arrive.                                        *)
HangUp ==
    /\ a.link # None
    /\ links' = [links EXCEPT ![a.link].down = <<>>]
    /\ a' = IF Bug = "acts_after_hang_up" THEN [a EXCEPT !.link = None] ELSE Detached
    /\ UNCHANGED <<b, table, pending, recorded, history, failovers, broken>>

(* A sends nothing but its hello until it has been welcomed.                 *)
Send(message) ==
    /\ a.link # None /\ links[a.link].state \notin {"connected", "ended"}
    /\ Len(links[a.link].up) < QueueMax
    /\ links' = [links EXCEPT ![a.link].up = Append(@, message)]
    /\ UNCHANGED <<b, table, pending, recorded, history, failovers, broken>>

(* A heartbeat also confirms a read that A has just computed. `stale` says   *)
(* whether that read lacks a committed append.                               *)
Heartbeat ==
    /\ a.link # None /\ ~Has(links[a.link].up, "beat") /\ ~Has(links[a.link].down, "beat")
    /\ Send([Message("beat", 0, 0) EXCEPT !.left = Lease, !.stale = a.owns /\ a.seen < history])
    /\ UNCHANGED a

(* A may append under a lease that it has released: fencing must not depend  *)
(* on the worker.                                                            *)
AppendA ==
    /\ a.lease # None /\ a.seen < AppendsMax
    /\ Send(Message("append", a.lease, a.seen))
    /\ a' = [a EXCEPT !.seen = @ + 1]

(* A planned move. A worker needs no request to release a shard.             *)
Release ==
    /\ a.owns
    /\ Send(Message("released", a.lease, 0))
    /\ a' = [a EXCEPT !.owns = Bug = "acts_after_release"]

Receive ==
    /\ a.link # None /\ links[a.link].down # <<>>
    /\ links' = [links EXCEPT ![a.link].down = Tail(@)]
    /\ LET m == Head(links[a.link].down)
       IN /\ a' = IF m.kind = "grant"
                  THEN [a EXCEPT !.lease = m.number, !.owns = TRUE, !.seen = m.seen]
                  ELSE [a EXCEPT !.right = IF Bug = "counted_from_ack" THEN Lease ELSE m.left]
          /\ broken' = IF m.stale THEN broken \cup {"Fresh"} ELSE broken
    /\ UNCHANGED <<b, table, pending, recorded, history, failovers>>

-----------------------------------------------------------------------------
(* Worker B                                                                  *)

AppendB ==
    /\ b.lease # None /\ b.seen < AppendsMax /\ Len(pending) < QueueMax
    /\ pending' = Append(pending, Message("append", b.lease, b.seen))
    /\ b' = [b EXCEPT !.seen = @ + 1]
    /\ UNCHANGED <<links, a, table, recorded, history, failovers, broken>>

ReleaseB ==
    /\ b.lease # None
    /\ b' = NoLease /\ table' = Free(table.number)
    /\ UNCHANGED <<links, a, pending, recorded, history, failovers, broken>>

-----------------------------------------------------------------------------
(* The server                                                                *)

(* The lease of a session that has ended stays reserved for its worker.      *)
Dropped(c, ticks) ==
    IF table.session = c
    THEN [table EXCEPT !.session = None, !.sent = FALSE, !.reserved = ticks]
    ELSE table

Closed(c) ==
    IF Bug = "session_outlives_end" THEN [links[c] EXCEPT !.state = "fenced"]
    ELSE [Ended EXCEPT !.down = links[c].down]

EndSession(c, ticks) ==
    /\ links' = [links EXCEPT ![c] = Closed(c)]
    /\ table' = Dropped(c, ticks)
    /\ UNCHANGED <<a, b, pending, recorded, history, failovers, broken>>

CutOff(c) ==
    IsSession(c) /\ EndSession(c, IF Bug = "moved_before_lapse" THEN 0 ELSE links[c].lapse)

(* A is on the server's host, and the server sees that it has closed.        *)
SeeClose(c) == IsSession(c) /\ a.link # c /\ EndSession(c, 0)

(* A hello replaces the worker's session. It may be the late hello of a      *)
(* connection that the worker has abandoned.                                 *)
Admit(c) ==
    /\ links[c].state = "connected"
    /\ links' = [d \in DOMAIN links |->
        IF d = c
        THEN [links[c] EXCEPT !.state = IF Bug = "reclaimed_by_hello" THEN "joined" ELSE "admitted"]
        ELSE IF IsSession(d) THEN Closed(d) ELSE links[d]]
    /\ table' = IF table.session \in DOMAIN links
                THEN Dropped(table.session, links[table.session].lapse) ELSE table
    /\ UNCHANGED <<a, b, pending, recorded, history, failovers, broken>>

IsNext(c, kind) == links[c].up # <<>> /\ Head(links[c].up).kind = kind
Taken(c) == [links[c] EXCEPT !.up = Tail(@)]
Holds(c, number) ==
    /\ table.session = c /\ table.sent
    /\ table.number = number \/ Bug = "number_not_checked"

(* Only the primary can have a heartbeat confirmed by a quorum. The first    *)
(* one shows that the worker uses this session, and has left all others.     *)
OnHeartbeat(c) ==
    /\ IsNext(c, "beat")
    /\ IsSession(c) \/ (links[c].state = "deposed" /\ Bug = "ack_without_quorum")
    /\ links' = [links EXCEPT ![c] = [Taken(c) EXCEPT
        !.state = IF IsSession(c) THEN "joined" ELSE @,
        !.lapse = IF Bug = "heartbeat_not_noted" THEN @ ELSE Lease,
        !.down = IF a.link = c THEN Append(@, Head(links[c].up)) ELSE @]]
    /\ UNCHANGED <<a, b, table, pending, recorded, history, failovers, broken>>

OnAppend(c) ==
    /\ IsNext(c, "append") /\ Len(pending) < QueueMax
    /\ \/ Holds(c, Head(links[c].up).number)
       \/ IsSession(c) /\ Bug = "lease_not_checked"
       \/ links[c].state = "fenced"
    /\ pending' = Append(pending, Head(links[c].up))
    /\ links' = [links EXCEPT ![c] = Taken(c)]
    /\ UNCHANGED <<a, b, table, recorded, history, failovers, broken>>

(* A message that fails its check stays first in its queue until CutOff, so  *)
(* nothing after it is accepted.                                             *)
OnReleased(c) ==
    /\ IsNext(c, "released") /\ Holds(c, Head(links[c].up).number)
    /\ links' = [links EXCEPT ![c] = Taken(c)]
    /\ table' = Free(table.number)
    /\ UNCHANGED <<a, b, pending, recorded, history, failovers, broken>>

Lapse ==
    /\ table.holder # "" /\ table.session = None /\ table.reserved = 0
    /\ table' = Free(table.number)
    /\ UNCHANGED <<links, a, b, pending, recorded, history, failovers, broken>>

LeaseRecord(holder, number) == [kind |-> "lease", holder |-> holder, number |-> number]

(* Give a free shard to a worker, or a reserved one back to its holder.      *)
Assign(holder, session) ==
    /\ table.session = None /\ table.holder \in {"", holder}
    /\ table.number < NumberMax /\ Len(pending) < QueueMax
    /\ table' = [Free(table.number + 1) EXCEPT !.holder = holder, !.session = session]
    /\ pending' = Append(pending, LeaseRecord(holder, table.number + 1))
    /\ UNCHANGED <<links, a, b, recorded, history, failovers, broken>>

RecordFree ==
    /\ table.holder = "" /\ recorded.holder # "" /\ pending = <<>>
    /\ pending' = <<LeaseRecord("", table.number)>>
    /\ UNCHANGED <<links, a, b, table, recorded, history, failovers, broken>>

Commit ==
    /\ pending # <<>>
    /\ pending' = Tail(pending)
    /\ LET entry == Head(pending)
       IN IF entry.kind = "lease"
          THEN /\ recorded' = [holder |-> entry.holder, number |-> entry.number]
               /\ UNCHANGED <<history, broken>>
          ELSE /\ history' = history + 1
               /\ broken' = broken
                    \cup (IF entry.number = recorded.number THEN {} ELSE {"Fenced"})
                    \cup (IF entry.seen = history THEN {} ELSE {"Linear"})
               /\ UNCHANGED recorded
    /\ UNCHANGED <<links, a, b, table, failovers>>

(* The new owner may read the committed log as soon as the grant is sent.    *)
Grant ==
    /\ table.session # None /\ ~table.sent
    /\ recorded.number = table.number \/ Bug = "granted_before_commit"
    /\ table' = [table EXCEPT !.sent = TRUE]
    /\ IF table.session = SessionB
       THEN b' = [lease |-> table.number, seen |-> history] /\ UNCHANGED links
       ELSE /\ links' = [links EXCEPT ![table.session].down =
                IF a.link = table.session THEN Append(@, Message("grant", table.number, history))
                ELSE @]
            /\ UNCHANGED b
    /\ UNCHANGED <<a, pending, recorded, history, failovers, broken>>

(* The next primary starts from the committed log. The entries that survive  *)
(* a view change are those that Commit has taken. The deposed primary keeps  *)
(* its sessions, and what it has sent still arrives.                         *)
Failover ==
    /\ failovers < FailoversMax
    /\ failovers' = failovers + 1
    /\ pending' = <<>> /\ b' = NoLease
    /\ table' = IF recorded.holder = "" \/ Bug = "leases_forgotten" THEN Free(recorded.number)
                ELSE [Free(recorded.number) EXCEPT
                    !.holder = recorded.holder,
                    !.reserved = IF Bug = "no_time_to_reclaim" THEN 0 ELSE Lease]
    /\ links' = [c \in DOMAIN links |->
        IF ~IsSession(c) THEN links[c]
        ELSE IF Bug = "ack_without_quorum" THEN [links[c] EXCEPT !.state = "deposed"]
        ELSE Closed(c)]
    /\ UNCHANGED <<a, recorded, history, broken>>

Next ==
    \/ Tick \/ Connect \/ HangUp \/ Heartbeat \/ AppendA \/ Release \/ Receive
    \/ AppendB \/ ReleaseB \/ Assign("b", SessionB)
    \/ Lapse \/ RecordFree \/ Commit \/ Grant \/ Failover
    \/ \E c \in DOMAIN links :
        \/ Admit(c) \/ CutOff(c) \/ SeeClose(c) \/ OnHeartbeat(c) \/ OnAppend(c) \/ OnReleased(c)
        \/ links[c].state = "joined" /\ Assign("a", c)
Spec == Init /\ [][Next]_vars

-----------------------------------------------------------------------------
(* An append commits only under the last lease that the log records (SV-2).  *)
Fenced == "Fenced" \notin broken

(* The author of a committed append knew all earlier ones (SV-4).            *)
Linear == "Linear" \notin broken

(* A never may start a step function while B owns the shard (SV-3, SV-7).    *)
OneActor == ~(a.owns /\ a.right > 0 /\ b.lease # None)

(* A confirmed read includes every append that was committed before (SV-13). *)
Fresh == "Fresh" \notin broken
=============================================================================
