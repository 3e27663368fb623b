-- Purpose: core accepts every reservation that billing accepts, including one of 0.

alter table core.wallet_reservation drop constraint wallet_reservation_reserved_amount_check,
    add constraint wallet_reservation_reserved_amount_check check (reserved_amount >= 0) not valid;
