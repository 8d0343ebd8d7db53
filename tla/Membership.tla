----------------------------- MODULE Membership -----------------------------
(* Replacing, adding or removing members never loses a committed batch.      *)
(*                                                                           *)
(* A batch in the log ends an epoch and names the members of the next one.   *)
(* Views change as in `Replication`, except that a new primary reads its     *)
(* quorum's logs in one step, and there are no crashes or damaged batches. A *)
(* node that is not a member follows the log as a learner.                   *)
EXTENDS Naturals, Sequences, FiniteSets

CONSTANTS Change,         \* "replace" one of three, "grow" from one to three,
                          \* or "shrink" from five to three
          ViewMax, OpMax, \* the maximum view and the maximum log length
          Bug             \* the rule to remove, or "none"

(* The members by slot. A replacement in a slot is a different member        *)
(* (M-10). The shrinking group removes its primary, and two members move to  *)
(* other slots (M-14). Its removed members and one that stays are a quorum   *)
(* of the old epoch, and the other two are a quorum of the new one.          *)
Table(e) ==
    CASE Change = "replace" -> IF e = 1 THEN <<"a", "b", "c">> ELSE <<"a", "b", "d">>
      [] Change = "grow" -> IF e = 1 THEN <<"a">> ELSE <<"a", "b", "c">>
      [] Change = "shrink" -> IF e = 1 THEN <<"a", "b", "c", "d", "e">> ELSE <<"d", "e", "c">>
Members(e) == {Table(e)[slot] : slot \in 1..Len(Table(e))}
Nodes == Members(1) \cup Members(2)
Primary(e, v) == Table(e)[(v % Len(Table(e))) + 1]

VARIABLES
    epoch, view, \* each node's epoch and view
    log,         \* each node's batches, and the epoch and view they belong to
    told,        \* StartView and Prepare: the logs that primaries have sent
    acks         \* PrepareOk: which node has acknowledged which log

vars == <<epoch, view, log, told, acks>>

IsPrefix(a, b) == Len(a) <= Len(b) /\ SubSeq(b, 1, Len(a)) = a
Log(e, v, batches) == [epoch |-> e, view |-> v, batches |-> batches]
End == <<0, 0>>
HasEnded(l) == \E op \in 1..Len(l.batches) : l.batches[op] = End

Init ==
    /\ epoch = [n \in Nodes |-> 1] /\ view = [n \in Nodes |-> 1]
    /\ log = [n \in Nodes |-> Log(1, 1, <<>>)]
    /\ told = {Log(1, 1, <<>>)} /\ acks = {}

IsNormal(n) == log[n].epoch = epoch[n] /\ log[n].view = view[n]
Leads(n) == IsNormal(n) /\ n = Primary(epoch[n], view[n])

(* Only the members of an epoch vote in it (M-4, M-7, M-8).                  *)
IsQuorum(nodes, e) ==
    LET voters == IF Bug = "learners_count" THEN Nodes ELSE Members(e)
    IN 2 * Cardinality(nodes \cap voters) > Cardinality(Members(e))

Holders(l) == {n \in Nodes : \E ack \in acks :
    /\ ack[1] = n /\ ack[2].epoch = l.epoch /\ ack[2].view = l.view
    /\ IsPrefix(l.batches, ack[2].batches)}

(* The batch that ends an epoch still needs that epoch's quorum (M-9).       *)
Decided(l) ==
    /\ l.batches # <<>>
    /\ \/ IsQuorum(Holders(l), l.epoch)
       \/ /\ Bug = "quorum_shrinks_early" /\ HasEnded(l)
          /\ 2 * Cardinality(Holders(l)) > Cardinality(Members(2))

(* The primary proposes nothing after the batch that ends its epoch (M-2).   *)
Order(n) ==
    /\ Leads(n) /\ Len(log[n].batches) < OpMax
    /\ epoch[n] = 1 /\ HasEnded(log[n]) => Bug = "epoch_goes_on"
    /\ \E batch \in {<<epoch[n], view[n]>>} \cup (IF HasEnded(log[n]) THEN {} ELSE {End}) :
        log' = [log EXCEPT ![n].batches = Append(@, batch)]
    /\ told' = told \cup {log'[n]} /\ acks' = acks \cup {<<n, log'[n]>>}
    /\ UNCHANGED <<epoch, view>>

Take(n) ==
    /\ IsNormal(n)
    /\ \E t \in told :
        /\ t.epoch = epoch[n] /\ t.view = view[n]
        /\ Len(t.batches) = Len(log[n].batches) + 1 /\ IsPrefix(log[n].batches, t.batches)
        /\ log' = [log EXCEPT ![n] = t] /\ acks' = acks \cup {<<n, t>>}
    /\ UNCHANGED <<epoch, view, told>>

(* New members take effect once the batch that names them is committed       *)
(* (M-9). Their epoch starts with a view change (M-3).                       *)
EndEpoch(n) ==
    /\ epoch[n] = 1 /\ HasEnded(log[n]) /\ view[n] < ViewMax
    /\ \/ \E t \in told : HasEnded(t) /\ Decided(t) /\ IsPrefix(t.batches, log[n].batches)
       \/ Bug = "undecided_members_count"
    /\ epoch' = [epoch EXCEPT ![n] = 2] /\ view' = [view EXCEPT ![n] = @ + 1]
    /\ UNCHANGED <<log, told, acks>>

Enter(n) ==
    /\ n \in Members(epoch[n]) /\ view[n] < ViewMax
    /\ view' = [view EXCEPT ![n] = @ + 1]
    /\ UNCHANGED <<epoch, log, told, acks>>

(* Log views are compared only within an epoch, because a node that has      *)
(* missed the end of epoch 1 may reach any view in that epoch.               *)
IsNewer(a, b) ==
    LET first == IF Bug = "log_view_without_epoch" THEN <<0, 0>> ELSE <<a.epoch, b.epoch>>
    IN \/ first[1] > first[2]
       \/ first[1] = first[2] /\ a.view > b.view
       \/ first[1] = first[2] /\ a.view = b.view /\ Len(a.batches) > Len(b.batches)

(* A lagging node learns that its epoch has ended, and keeps its log (M-5).  *)
Hear(n) ==
    /\ epoch[n] = 1 /\ view[n] < ViewMax /\ \E m \in Nodes : epoch[m] = 2
    /\ epoch' = [epoch EXCEPT ![n] = 2] /\ view' = [view EXCEPT ![n] = @ + 1]
    /\ UNCHANGED <<log, told, acks>>

(* Every node of the new epoch knows the batch that ended the old one. The   *)
(* first log of the new epoch includes that batch, whichever members report. *)
Ended == LET logs == {t \in told : HasEnded(t) /\ Decided(t)}
         IN IF logs = {} THEN <<>> ELSE (CHOOSE t \in logs : TRUE).batches
Chosen(l, e) == IF l.epoch = e \/ HasEnded(l) THEN l.batches ELSE Ended

(* A view change needs a quorum of the epoch's members, all of which have    *)
(* entered the epoch (M-3, M-5).                                             *)
Choose(n) ==
    /\ ~IsNormal(n) /\ n = Primary(epoch[n], view[n])
    /\ \E from \in SUBSET {m \in Nodes :
                           epoch[m] = epoch[n] /\ view[m] = view[n] /\ ~IsNormal(m)} :
        /\ n \in from
        /\ IsQuorum(from, epoch[n]) \/ (epoch[n] = 2 /\ Bug = "epoch_begins_unasked")
        /\ LET best == CHOOSE m \in from : \A other \in from : ~IsNewer(log[other], log[m])
           IN log' = [log EXCEPT ![n] = Log(epoch[n], view[n], Chosen(log[best], epoch[n]))]
    /\ told' = told \cup {log'[n]} /\ acks' = acks \cup {<<n, log'[n]>>}
    /\ UNCHANGED <<epoch, view>>

(* This is also how a learner catches up, or a node that missed the end of   *)
(* an epoch.                                                                 *)
Follow(n) ==
    /\ \E t \in told :
        /\ t.epoch >= epoch[n] /\ t.view >= view[n]
        /\ t.epoch > log[n].epoch \/ t.view > log[n].view
        /\ n # Primary(t.epoch, t.view)
        /\ epoch' = [epoch EXCEPT ![n] = t.epoch] /\ view' = [view EXCEPT ![n] = t.view]
        /\ log' = [log EXCEPT ![n] = t] /\ acks' = acks \cup {<<n, t>>}
    /\ UNCHANGED told

Next == \E n \in Nodes :
    Order(n) \/ Take(n) \/ EndEpoch(n) \/ Hear(n) \/ Enter(n) \/ Choose(n) \/ Follow(n)
Spec == Init /\ [][Next]_vars

(* ------------------------------------------------------------- invariants *)

(* A committed batch never changes: every later view starts with it.         *)
J1 == \A l \in told : Decided(l) => \A t \in told :
    t.epoch > l.epoch \/ (t.epoch = l.epoch /\ t.view > l.view) => IsPrefix(l.batches, t.batches)

(* Each op belongs to one epoch: the old epoch proposes nothing after its    *)
(* last batch, and the new one nothing before it.                            *)
OneRule == \A t \in told : \A op \in 1..Len(t.batches) : t.batches[op] = End =>
    /\ \A before \in 1..(op - 1) : t.batches[before][1] = 1
    /\ \A behind \in (op + 1)..Len(t.batches) : t.batches[behind][1] = 2
=============================================================================
