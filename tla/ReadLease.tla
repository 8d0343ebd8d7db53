------------------------------ MODULE ReadLease ------------------------------
(* A primary answers reads without a quorum while it holds a lease. Leases   *)
(* are not implemented; this model states what they would need.              *)
(*                                                                           *)
(* A, the primary of view 1, sends heartbeats. A backup that receives one    *)
(* promises not to support another primary for a period on its own clock.    *)
(* A's lease starts when it sent the newest heartbeat that a quorum has      *)
(* answered. Each clock may stall for at most Skew ticks in total. Once the  *)
(* backups have entered view 2, they commit a batch that A does not have.    *)
EXTENDS Naturals, FiniteSets

CONSTANTS Lease, Promise, \* durations, in ticks of the holder's own clock
          Skew,           \* how far one clock may lag behind another
          TimeMax, BeatsMax,
          Bug

Backups == {"b", "c"}
Nodes == {"a"} \cup Backups

VARIABLES now,        \* true time
          clock,      \* what each node's clock shows
          sent,       \* heartbeats in flight, as their send times on A's clock
          answers,    \* replies to heartbeats that A has not received yet
          lease,      \* the end of A's lease, on A's clock
          promised,   \* the end of each backup's promise, on its own clock
          moved,      \* backups that have entered view 2
          committed,  \* whether view 2 has committed and acknowledged a batch
          asked,      \* a read waits at A: "no", "before" or "after" that commit
          stale       \* whether A has answered a read that began after that commit

vars == <<now, clock, sent, answers, lease, promised, moved, committed, asked, stale>>

Init ==
    /\ now = 0 /\ clock = [n \in Nodes |-> 0]
    /\ sent = {} /\ answers = {} /\ lease = 0
    /\ promised = [b \in Backups |-> 0]
    /\ moved = {} /\ committed = FALSE /\ asked = "no" /\ stale = FALSE

Max(set) == CHOOSE x \in set : \A y \in set : y <= x

Tick ==
    /\ now < TimeMax
    /\ now' = now + 1
    /\ \E still \in SUBSET Nodes :
        LET after == [n \in Nodes |-> IF n \in still THEN clock[n] ELSE clock[n] + 1]
        IN /\ \A n \in Nodes : now' - after[n] <= Skew
           /\ clock' = after
    /\ UNCHANGED <<sent, answers, lease, promised, moved, committed, asked, stale>>

Beat ==
    /\ Cardinality(sent) < BeatsMax
    /\ sent' = sent \cup {clock["a"]}
    /\ UNCHANGED <<now, clock, answers, lease, promised, moved, committed, asked, stale>>

(* A backup's promise starts when it receives the heartbeat, and never       *)
(* shortens an earlier promise.                                              *)
Hear ==
    \E b \in Backups, beat \in sent :
        /\ b \notin moved
        /\ promised' = [promised EXCEPT ![b] = Max({@, clock[b] + Promise})]
        /\ answers' = answers \cup {beat}
        /\ UNCHANGED <<now, clock, sent, lease, moved, committed, asked, stale>>

(* A restarted backup has forgotten its promise, so it waits for a full      *)
(* period.                                                                   *)
Restart ==
    \E b \in Backups :
        /\ b \notin moved
        /\ promised' = [promised EXCEPT
            ![b] = IF Bug = "promise_forgotten" THEN 0 ELSE clock[b] + Promise]
        /\ UNCHANGED <<now, clock, sent, answers, lease, moved, committed, asked, stale>>

Move ==
    \E b \in Backups :
        /\ b \notin moved
        /\ clock[b] >= promised[b] \/ Bug = "promise_broken"
        /\ moved' = moved \cup {b}
        /\ UNCHANGED <<now, clock, sent, answers, lease, promised, committed, asked, stale>>

Commit2 ==
    /\ moved = Backups
    /\ committed' = TRUE
    /\ UNCHANGED <<now, clock, sent, answers, lease, promised, moved, asked, stale>>

(* A quorum is A itself and one backup that answered a heartbeat.            *)
HearAnswer ==
    \E beat \in answers :
        /\ answers' = answers \ {beat}
        /\ lease' = Max({lease,
            Lease + (IF Bug = "counted_from_answer" THEN clock["a"] ELSE beat)})
        /\ UNCHANGED <<now, clock, sent, promised, moved, committed, asked, stale>>

Ask ==
    /\ asked = "no"
    /\ asked' = IF committed THEN "after" ELSE "before"
    /\ UNCHANGED <<now, clock, sent, answers, lease, promised, moved, committed, stale>>

(* A checks its lease after it has computed the answer.                      *)
Answer ==
    /\ asked # "no"
    /\ clock["a"] < lease
    /\ stale' = (stale \/ asked = "after")
    /\ asked' = "no"
    /\ UNCHANGED <<now, clock, sent, answers, lease, promised, moved, committed>>

Next == Tick \/ Beat \/ Hear \/ HearAnswer \/ Restart \/ Move \/ Commit2 \/ Ask \/ Answer
Spec == Init /\ [][Next]_vars

(* An answer reflects everything that was acknowledged before the read began *)
(* (J11).                                                                    *)
Fresh == ~stale
==============================================================================
