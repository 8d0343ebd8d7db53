--------------------------- MODULE LogAcceptance ---------------------------
(* What recovery concludes about a log after any crash and at most one       *)
(* damaged unit.                                                             *)
(*                                                                           *)
(* The model has one recycled segment. Each place in it holds one frame, and *)
(* each frame has two tagged units, the first of which holds the envelope.   *)
(* Power may be lost at any time, and each unit of a write in flight then    *)
(* may or may not have reached the disk. The model omits frames of several   *)
(* blocks, the next segment, disks that lose flushed writes, and install     *)
(* brackets.                                                                 *)
EXTENDS Integers, Sequences

CONSTANTS PlaceMax, FlightsMax, \* places in the segment; writes in flight
          BootMax,              \* how many successive processes write
          Gap,                  \* how far a boot's seqs start above all earlier ones
          Bug                   \* the rule to remove, or "none"

VARIABLES disk,      \* for each place, the frames that its two units belong to
          isUp,
          log,       \* batches, as the newest process has them
          flights,   \* frames in flight, the oldest first
          next,      \* the place, seq and prev of the next frame
          superblock,
          acked,     \* the batches that were acknowledged and not reported as lost
          witnessed, \* how many of them a later frame records as durable
          rotten     \* the frame that had a unit damaged

vars == <<disk, isUp, log, flights, next, superblock, acked, witnessed, rotten>>

Places == 1..PlaceMax
IsPrefix(a, b) == Len(a) <= Len(b) /\ SubSeq(b, 1, Len(a)) = a
Max(set) == CHOOSE x \in set : \A y \in set : y <= x

(* `log` is the batch together with all earlier ones, and stands for the     *)
(* batch's hash. `prev` identifies the previous frame on this disk, and      *)
(* stands for the hash of its envelope.                                      *)
Frame(boot, seq, prev, batches, isSeal, durable) == [
    boot |-> boot, seq |-> seq, prev |-> prev, log |-> batches, isSeal |-> isSeal,
    durable |-> durable]
Origin == <<0, PlaceMax>>
Garbage == Frame(0, 0, Origin, <<>>, FALSE, 0)
IsValid(unit) == unit # Garbage

(* A frame from the file's earlier use: the same batches, with older seqs.   *)
Earlier(p) == Frame(0, p, <<0, p - 1>>, [op \in 1..p |-> 0], FALSE, p - 1)

Init ==
    /\ disk = [p \in Places |-> <<Earlier(p), Earlier(p)>>]
    /\ isUp = TRUE /\ log = <<>> /\ flights = <<>>
    /\ next = [place |-> 1, seq |-> PlaceMax + 1, prev |-> Origin]
    /\ superblock = [boot |-> 1, floor |-> PlaceMax + 1, doubt |-> FALSE]
    /\ acked = <<>> /\ witnessed = 0 /\ rotten = Garbage

(* ---------------------------------------------------------------- writing *)

Submit(batches, isSeal) ==
    /\ isUp /\ next.place <= PlaceMax /\ Len(flights) < FlightsMax
    /\ \A i \in 1..Len(flights) : ~flights[i].frame.isSeal \* S-7
    /\ LET f == Frame(superblock.boot, next.seq, next.prev, batches, isSeal, Len(acked))
       IN /\ flights' = Append(flights, [frame |-> f, place |-> next.place, isDone |-> FALSE])
          /\ next' = [place |-> next.place + 1, seq |-> next.seq + 1, prev |-> <<f.boot, f.seq>>]
    /\ log' = batches
    /\ UNCHANGED <<disk, isUp, superblock, acked, witnessed, rotten>>

(* A batch may be identical to one from the file's earlier use, because a    *)
(* peer may send it again.                                                   *)
AppendBatch == \E batch \in {0, superblock.boot} : Submit(Append(log, batch), FALSE)
Seal == flights = <<>> /\ Len(acked) > witnessed /\ Submit(log, TRUE)

(* Only the finished prefix of the writes is durable and may be acknowledged *)
(* (S-3).                                                                    *)
Finish ==
    \E i \in 1..Len(flights) :
        /\ ~flights[i].isDone
        /\ LET done == [flights EXCEPT ![i].isDone = TRUE]
               count == IF Bug = "hole_acknowledged" THEN i
                        ELSE Max({n \in 0..Len(done) : \A k \in 1..n : done[k].isDone})
               last == done[count].frame
           IN /\ disk' = [disk EXCEPT ![done[i].place] = <<done[i].frame, done[i].frame>>]
              /\ flights' = SubSeq(done, count + 1, Len(done))
              /\ acked' = IF count > 0 THEN last.log ELSE acked
              /\ witnessed' = IF count > 0 THEN last.durable ELSE witnessed
    /\ UNCHANGED <<isUp, log, next, superblock, rotten>>

LosePower ==
    /\ isUp /\ isUp' = FALSE
    /\ \E landed \in [1..Len(flights) -> SUBSET {1, 2}] :
        disk' = [p \in Places |-> [u \in 1..2 |->
            IF \E i \in 1..Len(flights) : flights[i].place = p /\ u \in landed[i]
            THEN (CHOOSE f \in {flights[i] : i \in 1..Len(flights)} : f.place = p).frame
            ELSE disk[p][u]]]
    /\ flights' = <<>>
    /\ UNCHANGED <<log, next, superblock, acked, witnessed, rotten>>

Rot ==
    /\ ~isUp /\ rotten = Garbage
    /\ \E p \in Places, u \in 1..2 :
        disk' = [disk EXCEPT ![p][u] = Garbage] /\ rotten' = disk[p][u]
    /\ UNCHANGED <<isUp, log, flights, next, superblock, acked, witnessed>>

(* ----------------------------------------------------------- reading back *)

(* See `next_frame`. `last` is the previously accepted frame.                *)
Continues(f, last) == Bug = "chain_not_checked" \/
    /\ f.prev = <<last.boot, last.seq>> /\ f.boot <= superblock.boot
    /\ IF f.boot = last.boot THEN f.seq = last.seq + 1 ELSE f.boot > last.boot /\ f.seq > last.seq

IsNext(p, last) ==
    LET f == disk[p][1]
    IN /\ IsValid(f) /\ disk[p][2] = f
       /\ Continues(f, last)
       /\ IF f.isSeal THEN f.log = last.log
          ELSE Len(f.log) = Len(last.log) + 1 /\ IsPrefix(last.log, f.log)

RECURSIVE Walk(_, _)
Walk(p, last) == IF p <= PlaceMax /\ IsNext(p, last) THEN Walk(p + 1, disk[p][1])
                 ELSE [place |-> p, last |-> last]

(* See `find_cause`. The result is the number of its case.                   *)
Cause(p, last) ==
    LET expected == Max({last.seq, PlaceMax}) + 1
        head == disk[p][1]
        valid == {disk[p][u].seq : u \in {u \in 1..2 : IsValid(disk[p][u])}}
        newest == Max({expected} \cup valid)
        isTorn == (\E seq \in valid : seq < newest)
            \/ (Bug = "damage_is_torn" /\ \E u \in 1..2 : ~IsValid(disk[p][u]))
    IN IF p > PlaceMax \/ (IsValid(head) /\ head.seq < expected) THEN 1
       ELSE IF IsValid(head) /\ ~Continues(head, last) THEN 7
       ELSE IF isTorn /\ Bug # "torn_is_damage" THEN IF IsValid(head) THEN 2 ELSE 3
       ELSE IF IsValid(head) /\ ~head.isSeal THEN 4 ELSE 5

(* `LogScan`, `find_evidence` and `end_class`: where the log ends, and why.  *)
Scan ==
    LET walk == Walk(1, Frame(0, PlaceMax, Origin, <<>>, FALSE, 0))
        last == walk.last
        cause == Cause(walk.place, last)
        isOlder == cause \in {1, 2, 3, 7}
        from == IF cause = 7 THEN walk.place ELSE walk.place + 1
        later == IF Bug = "scan_stops_at_damage" THEN {}
                 ELSE {f \in {disk[p][1] : p \in from..PlaceMax} :
                       IsValid(f) /\ f.seq > Max({last.seq, PlaceMax})}
        isWitnessed == \E f \in later : f.durable > Len(last.log)
        isBatchBehind == ~superblock.doubt /\ \E f \in later :
            ~f.isSeal /\ Len(f.log) = Len(last.log) + 1 /\ f.boot >= last.boot
        isSealLost == \E f \in later :
            /\ ~f.isSeal /\ Len(f.log) = Len(last.log) + 1 /\ f.boot = superblock.boot
            /\ f.durable = Len(last.log) /\ f.durable > 0
            /\ f.seq > last.seq + 1 /\ f.prev # <<last.boot, last.seq>>
    IN [place |-> walk.place, last |-> last,
        seqMax |-> Max({last.seq} \cup {f.seq : f \in later}),
        isRefused |-> isWitnessed \/ isSealLost \/ (isBatchBehind /\ cause = 5),
        isCertain |-> isOlder]

(* See `next_boot`. The new seqs start above all that were ever written.     *)
Open ==
    /\ ~isUp /\ superblock.boot < BootMax /\ ~Scan.isRefused
    /\ LET end == Scan
           floor == Max({superblock.floor, end.seqMax}) + Gap
       IN /\ superblock' = [boot |-> superblock.boot + 1, floor |-> floor,
                            doubt |-> superblock.doubt \/ ~end.isCertain]
          /\ next' = [place |-> end.place, seq |-> floor, prev |-> <<end.last.boot, end.last.seq>>]
          /\ log' = end.last.log /\ acked' = end.last.log
          /\ witnessed' = end.last.durable
    /\ isUp' = TRUE
    /\ UNCHANGED <<disk, flights, rotten>>

Next == AppendBatch \/ Seal \/ Finish \/ LosePower \/ Rot \/ Open
Spec == Init /\ [][Next]_vars

(* ------------------------------------------------------------- invariants *)

(* The recovered log is a prefix of the newest process's log.                *)
NothingStale == ~isUp => IsPrefix(Scan.last.log, log)

(* Every acknowledged batch is recovered, unless recovery refuses the log or *)
(* reports its end as uncertain.                                             *)
NothingDropped == ~isUp => \E end \in {Scan} :
    end.isRefused \/ ~end.isCertain \/ IsPrefix(acked, end.last.log)

(* A power loss alone is never mistaken for damage: the log opens, and its   *)
(* end is certain.                                                           *)
PowerIsNoDamage == ~isUp /\ rotten = Garbage => \E end \in {Scan} : ~end.isRefused /\ end.isCertain

(* Recovery never drops a batch that a later frame records as durable.       *)
WitnessIsHeard == ~isUp => \E end \in {Scan} : end.isRefused \/ witnessed <= Len(end.last.log)
=============================================================================
