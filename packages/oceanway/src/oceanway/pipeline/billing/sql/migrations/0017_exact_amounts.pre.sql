-- Purpose: amounts have up to 27 decimal places and prices up to 18, so the ledger holds exact products (REF-37).
-- NOT VALID avoids scanning the ledger under an exclusive lock. The scale of NaN and infinity is null: IS TRUE refuses them.

alter table billing.deposit drop constraint deposit_amount_check,
    add constraint deposit_amount_check
    check (amount > 0 and (scale(amount) <= 27) is true) not valid;
alter table billing.price drop constraint price_unit_price_check,
    add constraint price_unit_price_check
    check (unit_price >= 0 and (scale(unit_price) <= 18) is true) not valid;
alter table billing.reservation drop constraint reservation_reserved_amount_check,
    add constraint reservation_reserved_amount_check
    check (reserved_amount >= 0 and (scale(reserved_amount) <= 27) is true) not valid;
alter table billing.ledger_entry drop constraint ledger_entry_amount_check,
    add constraint ledger_entry_amount_check
    check ((scale(amount) <= 27) is true) not valid;
alter table billing.dimension_state drop constraint dimension_state_settled_amount_check,
    add constraint dimension_state_settled_amount_check
    check ((scale(settled_amount) <= 27) is true) not valid;
alter table billing.dimension_state drop constraint dimension_state_waived_amount_check,
    add constraint dimension_state_waived_amount_check
    check (waived_amount >= 0 and (scale(waived_amount) <= 27) is true) not valid;
alter table billing.dimension_state drop constraint dimension_state_exposure_amount_check,
    add constraint dimension_state_exposure_amount_check
    check (exposure_amount >= 0 and (scale(exposure_amount) <= 27) is true) not valid;
alter table billing.transition drop constraint transition_ledger_delta_check,
    add constraint transition_ledger_delta_check
    check ((scale(ledger_delta) <= 27) is true) not valid;
alter table billing.transition drop constraint transition_exposure_amount_check,
    add constraint transition_exposure_amount_check
    check (exposure_amount >= 0 and (scale(exposure_amount) <= 27) is true) not valid;
alter table billing.late_command_result drop constraint late_command_result_amount_check,
    add constraint late_command_result_amount_check
    check (amount > 0 and (scale(amount) <= 27) is true) not valid;
