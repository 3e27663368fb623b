-- Purpose: lets a standard receipt be stored as the fields that determine it, without its JSON. The view inbox_receipts
-- rebuilds the bytes. Stored rows stay as they are; they satisfy the constraint, so NOT VALID skips their scan.
-- An acknowledgement likewise omits the default reference.

alter table seapost.inbox_receipt
    alter column receipt_candidate drop not null,  -- null: the standard bytes for the three columns below
    alter column receipt_digest drop not null,  -- generated, so null exactly if receipt_candidate is
    alter column receipt_ref drop not null,  -- null: `<consumer>:<event ID>`
    add column destination text collate "C",
    add column event_type text collate "C",
    add column schema_version text collate "C",
    add constraint inbox_receipt_form_check check (case when receipt_candidate is null
        then num_nulls(destination, event_type, schema_version) = 0
        else receipt_ref is not null and num_nonnulls(destination, event_type, schema_version) = 0 end) not valid;

alter table seapost.delivery_acknowledgement
    alter column receipt_ref drop not null;  -- null: `<destination>:<event ID>`
